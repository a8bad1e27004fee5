// After a volume is restored from a backup, the swarm restarts its service and makes a new backup. That phase is the
// "recovery", and this file shows its progress.
import type { DaemonClient } from '../../client/daemon-client.js'
import { call } from '../../routes/call.js'
import { readWithRetries } from './move.js'
import { statusLine } from '../progress-view.js'
import { pause } from '../env.js'

const pollMs = 200

/**
 * Waits until the applications run on their restored data, and have a new backup. Call it after the last restore,
 * because an application may need several volumes before it can start.
 * @param maxWaitMs how long to wait for obstacles to go away, such as a task's delay before its next restart.
 * @returns the exit code.
 */
export async function followRecoveries(
  client: DaemonClient,
  moveIds: readonly string[],
  format: 'text' | 'json',
  maxWaitMs = 60_000,
): Promise<number> {
  const show = format === 'text' ? statusLine(process.stdout) : () => undefined
  let code = 0
  let blockedMs = 0
  for (const id of moveIds) {
    for (; ; await pause(pollMs)) {
      const { recovery, lacking } = await readWithRetries(
        () => call(client, 'GET /skep/v1/volume-moves/{id}', { id }),
        show,
      )
      if (recovery === undefined) break
      const { replica, step, restarted, awaited, obstacle } = recovery
      // The replica needs other data that the user has chosen not to restore, for example in order to load a dump
      // instead.
      if (lacking !== undefined) {
        console.error(
          `! ${replica} does not run yet, because it lacks ${lacking.join(' and ')}: see 'skep status'`,
        )
        break
      }
      if (obstacle !== '') blockedMs += pollMs
      const isBlocked = obstacle !== '' && blockedMs > maxWaitMs
      if (step === 'saving') {
        show(`Making a new backup of ${replica}`)
        continue
      }
      if (step === 'starting' && !isBlocked) {
        const reason = obstacle === '' ? '' : `: ${obstacle}`
        show(awaited === '' ? '' : `Waiting for ${awaited}${reason}`)
        continue
      }

      show('')
      if (format === 'text' && restarted.length > 0) console.log(`Started ${restarted.join(', ')} again.`)
      if (obstacle !== '') {
        const fault = step === 'starting' ? `${awaited} does not work yet` : 'its new backup has failed'
        console.error(`! ${replica} has its data, but ${fault}: ${obstacle}. See 'skep status'`)
        code = 1
      }
      break
    }
  }
  return code
}
