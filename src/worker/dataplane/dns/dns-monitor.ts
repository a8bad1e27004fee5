import { spawn } from 'node:child_process'
import { constants, setPriority } from 'node:os'
import { dirname } from 'node:path'
import { fileURLToPath } from 'node:url'
import { tryOr } from '../../../env/expected-errors.js'
import { silentLog } from '../../../env/log.js'
import { systemEnv } from '../../../env/system.js'
import { Channel } from './channel.js'
import { DnsMonitor } from './monitor/monitor.js'
import { nodeFlags, type MonitorRequest } from './protocol.js'

/**
 * The `skep-dns` process, also called the monitor: the privileged half of the DNS server. It opens sockets inside the
 * containers' network namespaces, and passes them to its unprivileged child process, which answers the queries. It
 * takes the path of `dns.json` as its argument. After a restart, skepd looks for that argument to find this process
 * again.
 */

/** How long the process keeps serving after SIGTERM. It matches the usual timeout of DNS clients. */
const drainMs = 5000
const sweepEveryMs = 5000

const env = systemEnv(silentLog)
const path = process.argv[2] ?? ''
const program = fileURLToPath(new URL('./dns-server.js', import.meta.url))
const server = spawn('unshare', ['--net', '--ipc', process.execPath, ...nodeFlags, program], {
  cwd: dirname(path),
  stdio: ['ignore', 'ignore', 'inherit', 'ipc'],
})
const monitor = new DnsMonitor(env, server)

// Raising the priority fails inside a container. That is harmless: it only makes DNS setup faster.
tryOr(undefined, () => setPriority(constants.priority.PRIORITY_HIGH))

void new Channel(process, async ({ body }) => {
  const request = body as MonitorRequest
  await (request.type === 'ping' ? monitor.ping() : monitor.change(request.change))
  return { body: monitor.status }
})

server.on('exit', () => process.exit(1))
process.on('exit', () => server.kill('SIGKILL'))
// skepd sends SIGHUP before a new monitor takes over, and SIGTERM afterwards.
process.on('SIGHUP', () => monitor.standBy())
process.on('SIGTERM', () => {
  monitor.standBy()
  env.after(monitor.isIdle ? 0 : drainMs, () => process.exit(0))
})

async function sweep(): Promise<void> {
  await monitor.reconcile()
  // Exit if there are no containers to serve and skepd is gone, because only skepd can add new ones.
  if (monitor.isIdle && !process.connected) process.exit(0)
  env.after(sweepEveryMs, () => void sweep())
}
env.after(sweepEveryMs, () => void sweep())
