import { sleep } from '../../env/env.js'
import { silentLog } from '../../env/log.js'
import { systemEnv } from '../../env/system.js'
import { DeployTimeout } from '../deploy/timeout.js'

/** Exit codes to use when the job's container did not return one. They match those of `timeout` and `docker run`. */
export const exitCodes = { timedOut: 124, failed: 125 } as const
/** How long to keep retrying an unreachable manager. This covers an election or a restart of the daemon. */
const reconnectTimeoutMs = 60_000

export const env = systemEnv(silentLog)

export function newRetries(timeoutMs = reconnectTimeoutMs): DeployTimeout {
  return new DeployTimeout({ nowMs: () => env.monotonicMs(), sleep: (ms) => sleep(env, ms) }, timeoutMs)
}
