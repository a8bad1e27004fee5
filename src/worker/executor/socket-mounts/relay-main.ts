// The relay: a program that listens in its working directory, and pipes each connection to skepd. It outlives skepd,
// also in an upgrade, so it must work with later versions: it knows only two file names, and parses nothing.
import { once } from 'node:events'
import { lstatSync, renameSync, rmSync } from 'node:fs'
import { connect, createServer, type Socket } from 'node:net'
import { sleep } from '../../../env/env.js'
import { silentLog } from '../../../env/log.js'
import { systemEnv } from '../../../env/system.js'
import { relaySocket, upstreamSocket } from './sources.js'

/** How long a client waits for skepd to come back. */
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

/** Passes on a half-close. Once `from` is gone, `to` closes after its last bytes. */
function pipe(from: Socket, to: Socket): void {
  if (from.destroyed) to.destroy()
  else from.once('close', () => to.destroySoon()).pipe(to)
}

// skepd sets the final owner and mode.
process.umask(0o177)
// The path must never be missing: an engine that starts a container would create a folder there.
const temporary = 'new.sock'
rmSync(temporary, { force: true })
const server = createServer({ allowHalfOpen: true }, (client) => void relay(client))
await once(server.listen(temporary), 'listening')
const { ino } = lstatSync(temporary)
renameSync(temporary, relaySocket)
process.stdout.write('ready\n')

while (lstatSync(relaySocket, { throwIfNoEntry: false })?.ino === ino) await sleep(env, checkIntervalMs)
process.exit(0)
