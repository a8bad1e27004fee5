// A helper process that listens on a socket in its working directory, and relays each connection to skepd. It keeps
// running across restarts and upgrades of skepd, so it must stay compatible with later versions: it relies on only two
// file names, and parses no traffic. Its argument is the maximum number of clients.
import { once } from 'node:events'
import { lstatSync, renameSync, rmSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { sleep } from '../../../env/env.js'
import { silentLog } from '../../../env/log.js'
import { systemEnv } from '../../../env/system.js'
import { relaySocket, upstreamSocket } from './sources.js'

/** How long the relay holds a client's connection while skepd is down. */
const upstreamTimeoutMs = 60_000
const retryMs = 100
const checkIntervalMs = 1000
const env = systemEnv(silentLog)

async function relay(client: Socket): Promise<void> {
  client.on('error', () => client.destroy())
  const deadlineMs = env.monotonicMs() + upstreamTimeoutMs
  while (!client.destroyed && env.monotonicMs() < deadlineMs) {
    const upstream = connect({ path: `../${upstreamSocket}`, allowHalfOpen: true })
    try {
      await once(upstream, 'connect')
    } catch {
      await sleep(env, retryMs)
      continue
    }
    upstream.on('error', () => upstream.destroy())
    pipe(client, upstream)
    pipe(upstream, client)
    return
  }
  client.destroy()
}

/** Pipes `from` to `to`, including a half-close. When `from` closes, `to` is flushed and closed. */
function pipe(from: Socket, to: Socket): void {
  if (from.destroyed) to.destroy()
  else from.once('close', () => to.destroySoon()).pipe(to)
}

// Create the socket as private. skepd sets its final owner and mode.
process.umask(0o177)
// Listen under a temporary name, then rename the socket over the old one, so that the path always exists. If it were
// missing when a container mounts it, the engine could create a directory in its place.
const temporary = 'new.sock'
rmSync(temporary, { force: true })
const server = createServer({ allowHalfOpen: true }, (client) => void relay(client))
server.maxConnections = Number(process.argv[2] ?? Infinity)
await once(server.listen(temporary), 'listening')
const { ino } = lstatSync(temporary)
renameSync(temporary, relaySocket)
process.stdout.write('ready\n')

while (lstatSync(relaySocket, { throwIfNoEntry: false })?.ino === ino) await sleep(env, checkIntervalMs)
process.exit(0)
