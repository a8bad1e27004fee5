import { open } from 'node:fs/promises'
import { connect } from 'node:net'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { fileURLToPath } from 'node:url'
import { isListening, shortSocketPath, startDetached } from '../../../env/detached.js'
import { mapValues } from '../../../env/own.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { PartHost } from '../../../worker/agent/part.js'
import { alarmsShape, watchdogSocket, type NamedAlarms, type Watchdog } from './alarms.js'

/** watchdog-main.js is next to this file, both in the compiled tree and in the bundle. */
const program = fileURLToPath(new URL('./watchdog-main.js', import.meta.url))
const timeoutMs = 5000

/**
 * The monotonic clock that all processes of a host share. Alarms use it, so that a delayed message cannot postpone one.
 */
export const hostMonotonicMs = (): number => Number(process.hrtime.bigint()) / 1e6

/**
 * Returns a client of the watchdog (`watchdog-main.ts`), the process that enforces deadlines if skepd dies. The client
 * starts that process when it is needed, and converts times between skepd's clock and the host's.
 */
export function processWatchdog({ env, engine, swarmDirectory }: PartHost): Watchdog {
  const requests = new SerialQueue()
  const offsetMs = hostMonotonicMs() - env.monotonicMs()
  return (changes) =>
    requests.run(async () => {
      if (engine.socketPath === undefined) throw new Error('the watchdog needs a real engine')
      if (!(await isListening(join(swarmDirectory, watchdogSocket)))) {
        const description = 'Ends the pauses and the expired leases of Skep'
        const args = [program, engine.socketPath]
        await startDetached(env, { name: 'watchdog', description, args, cwd: swarmDirectory })
      }
      return shifted(await exchange(swarmDirectory, shifted(changes, offsetMs)), -offsetMs)
    })
}

async function exchange(directory: string, changes: NamedAlarms): Promise<NamedAlarms> {
  const handle = await open(directory)
  try {
    const socket = connect(shortSocketPath(handle.fd, watchdogSocket)).end(JSON.stringify(changes))
    socket.setTimeout(timeoutMs, () => socket.destroy(new Error('the watchdog does not respond')))
    const alarms = alarmsShape.parse(await text(socket))
    if (alarms === undefined) throw new Error('the watchdog has refused its alarms')
    return alarms
  } finally {
    await handle.close()
  }
}

function shifted(alarms: NamedAlarms, byMs: number): NamedAlarms {
  return mapValues(alarms, (alarm) => alarm && { ...alarm, atMs: alarm.atMs + byMs })
}
