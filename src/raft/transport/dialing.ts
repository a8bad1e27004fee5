import type { Env } from '../../env/env.js'
import { asError } from '../../env/as-error.js'
import type { Member } from '../core/index.js'
import { PeerClose, type PeerConnection } from './connection.js'

/** Connects to the address in `member.context`. Rejects unless the peer authenticates as the node named there. */
export type Dial = (member: Member) => Promise<PeerConnection>

/** Allows for a few round trips, even over a slow link. */
const dialTimeoutMs = 2000

/**
 * Dials a member with a timeout, and closes a connection that arrives too late.
 * @throws (as a rejection) the error of `dial`, or an error after `dialTimeoutMs`.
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
