import type { Env } from '../../env/env.js'
import { asError } from '../../env/as-error.js'
import type { Member } from '../core/index.js'
import { PeerClose, type PeerConnection } from './connection.js'

/** Connects to the address in `member.context`. Rejects unless the peer authenticates as the node named there. */
export type Dial = (member: Member) => Promise<PeerConnection>

/** Timeout for connecting to a Raft peer. Long enough for a few round trips, even over a slow link. */
const dialTimeoutMs = 2000

/**
 * Connects to a Raft member. If the connection only succeeds after the timeout, it is closed again.
 * @throws the error from `dial`, or a timeout error after `dialTimeoutMs`. Both reject the returned promise.
 */
export function connectTo(env: Env, dial: Dial, member: Member): Promise<PeerConnection> {
  return new Promise((resolve, reject) => {
    let isLate = false
    const cancelTimer = env.after(dialTimeoutMs, () => {
      isLate = true
      reject(new Error('no answer'))
    })
    dial(member).then(
      (connection) => {
        cancelTimer()
        if (isLate) connection.close(PeerClose.GoingAway, 'too late')
        else resolve(connection)
      },
      (error: unknown) => {
        cancelTimer()
        reject(asError(error))
      },
    )
  })
}
