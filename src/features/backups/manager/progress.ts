import { inTime } from '../../../env/deadline.js'
import type { Env } from '../../../env/env.js'
import type { TransferProgress } from '../../../model/objects.js'
import { backupCalls } from '../calls.js'
import type { Callee } from '../../../wire/rpc/index.js'

const progressEveryMs = 2000
/** How many progress polls may fail. A long copy must survive a short fault, but not hang on a dead connection. */
const maxMissedReports = 10

/**
 * Waits for a long RPC that runs restic for `job`. Meanwhile it polls the node for the progress, and passes that to
 * `report`. Fails if the node is unreachable for several polls, or no longer runs the job.
 */
export async function withProgress<T>(
  { env, callee, job, signal }: { env: Env; callee: Callee; job: string; signal: AbortSignal },
  call: Promise<T>,
  report: (progress: TransferProgress) => Promise<void>,
): Promise<T> {
  const ended = Promise.allSettled([call])
  for (let missed = 0; (await inTime(env, progressEveryMs, ended)) === undefined;) {
    const [asked] = await Promise.allSettled([callee.call(backupCalls.progress, { job }, { signal })])
    missed = asked.status === 'rejected' ? missed + 1 : 0
    if (asked.status === 'rejected' && missed === maxMissedReports) throw asked.reason
    if (asked.status === 'fulfilled' && asked.value.totalBytes > 0) await report(asked.value)
  }
  return call
}
