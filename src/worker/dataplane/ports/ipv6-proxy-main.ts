// The IPv6 proxy: a separate program that forwards traffic from IPv6 clients to containers that listen only on IPv4. It
// keeps running when skepd exits, so later versions of skepd must stay compatible with the protocol below.
//
// Its argument is the name of a control socket in its working directory. On that socket, skepd sends the full list of
// forwarding targets, such as `tcp/242.0.0.2/80 udp/242.0.0.3/53`. The proxy replies with its listening port for each
// target, or with an error message. An empty list tells it to exit once its last connection has closed.
import { once } from 'node:events'
import { fstatSync, openSync } from 'node:fs'
import { createServer, isIPv4 } from 'node:net'
import { becomeUser } from '../../../env/helper-users.js'
import { silentLog } from '../../../env/log.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { systemEnv } from '../../../env/system.js'
import { ownTurn } from '../../../env/turns.js'
import { gatewayAddress6 } from '../addresses.js'
import { openForwarding, type ForwardingSocket } from './sockets.js'

const checkIntervalMs = 1000
/** Size limit for a request on the control socket. It is large enough for a list of every TCP and UDP port. */
const maxRequestLength = 4 * 1024 * 1024

const env = systemEnv(silentLog)
const sockets = new Map<string, ForwardingSocket>()
const requests = new SerialQueue()

async function setTargets(targets: readonly string[]): Promise<string> {
  const desired = new Set(targets)
  for (const [target, socket] of sockets) {
    if (desired.has(target)) continue
    socket.close()
    sockets.delete(target)
  }
  for (const target of targets) if (!sockets.has(target)) sockets.set(target, await open(target))
  if (targets.length === 0) control.close()
  return targets.map((target) => sockets.get(target)?.port).join(' ')
}

async function open(target: string): Promise<ForwardingSocket> {
  const [protocol, host = '', port] = target.split('/')
  const to = { host, port: Number(port) }
  if (!isIPv4(host) || !Number.isInteger(to.port) || to.port < 1 || to.port > 65_535)
    throw new Error(`invalid target ${target}: it must be PROTOCOL/ADDRESS/PORT`)
  await ownTurn(env)
  return openForwarding(env, {
    protocol: protocol === 'udp' ? 'udp' : 'tcp',
    address: gatewayAddress6,
    port: 0,
    to,
  })
}

const control = createServer({ allowHalfOpen: true }, (skepd) => {
  let request = ''
  skepd.on('error', () => skepd.destroy())
  skepd.on('data', (chunk) => {
    request += chunk.toString()
    if (request.length > maxRequestLength) skepd.destroy()
  })
  skepd.on('end', () => {
    // Ignores an incomplete request, which means that skepd died while sending it.
    if (!request.endsWith('\n')) {
      skepd.destroy()
      return
    }
    void requests
      .run(() => setTargets(request.match(/\S+/g) ?? []))
      .catch(String)
      .then((response) => skepd.end(response))
  })
})

/** Exits once the working directory is deleted, because skepd can no longer reach the control socket in it. */
function exitWithFolder(folderFd: number): void {
  if (fstatSync(folderFd).nlink === 0) process.exit(0)
  if (control.listening) env.after(checkIntervalMs, () => exitWithFolder(folderFd))
}

process.title = 'skep-ipv6-proxy'
process.umask(0o177)
await once(control.listen(process.argv[2]), 'listening')
exitWithFolder(openSync('.', 'r'))
becomeUser('ipv6Proxy')
process.stdout.write('ready\n')
