/**
 * The watchdog process: `watchdog-main.js ENGINE_SOCKET`, run in the swarm's directory. If skepd hangs or dies, the
 * watchdog unpauses the containers that a backup has paused, and kills those whose failover lease has expired.
 * skepd sends it these deadlines (alarms) as JSON over a Unix socket, and gets the full list back. The watchdog exits
 * when its socket is deleted, or after a while without alarms.
 */
import { once } from 'node:events'
import { lstatSync, rmSync } from 'node:fs'
import { readdir, readFile } from 'node:fs/promises'
import { createServer, type Socket } from 'node:net'
import { engineConnection } from '../../../client/connection.js'
import { sleep } from '../../../env/env.js'
import { silentLog } from '../../../env/log.js'
import { systemEnv } from '../../../env/system.js'
import { Alarms, alarmsShape, watchdogSocket } from './alarms.js'
import { engineFreezer } from './freezer.js'
import { hostMonotonicMs } from './watchdog.js'

const checkEveryMs = 1000
const maxRequestChars = 256 * 1024
const idleMs = 10 * 60_000

/**
 * Kills the processes in a container's cgroup. It bypasses the engine, because containers can outlive a dead engine.
 */
async function kill(containerId: string): Promise<void> {
  const cgroup = new RegExp(`/(docker-|libpod-)?${containerId}`)
  for (const pid of (await readdir('/proc')).filter((name) => /^\d+$/.test(name))) {
    const check = async () => {
      if (cgroup.test(await readFile(`/proc/${pid}/cgroup`, 'utf8'))) process.kill(Number(pid), 'SIGKILL')
    }
    // The process may have ended since the listing.
    await Promise.allSettled([check()])
  }
}

const env = systemEnv(silentLog)
const freezer = engineFreezer(engineConnection(process.argv[2] ?? ''))
const alarms = new Alarms(
  { ...env, monotonicMs: hostMonotonicMs },
  { kill, unpause: async (id) => void (await freezer.unpause(id)) },
)
let usedAtMs = hostMonotonicMs()

async function respond(skepd: Socket): Promise<void> {
  usedAtMs = hostMonotonicMs()
  let request = ''
  for await (const text of skepd.setEncoding('utf8').iterator({ destroyOnReturn: false })) {
    request += String(text)
    if (request.length > maxRequestChars) throw new Error('the request is too long')
  }
  const changes = alarmsShape.parse(request)
  skepd.end(changes === undefined ? '' : JSON.stringify(alarms.change(changes)))
}

const server = createServer({ allowHalfOpen: true }, (skepd) => {
  const drop = () => skepd.destroy()
  respond(skepd.on('error', drop)).catch(drop)
})
process.umask(0o177)
rmSync(watchdogSocket, { force: true })
await once(server.listen(watchdogSocket), 'listening')
const { ino } = lstatSync(watchdogSocket)
process.stdout.write('ready\n')

const isNeeded = () => alarms.size > 0 || hostMonotonicMs() - usedAtMs < idleMs
while (isNeeded() && lstatSync(watchdogSocket, { throwIfNoEntry: false })?.ino === ino)
  await sleep(env, checkEveryMs)
process.exit(0)
