import Value from 'typebox/value'
import Type from 'typebox'
import { backoffMs } from '../env/backoff.js'
import { sleep, type Env } from '../env/env.js'
import { latestClusterVersion } from '../model/cluster-version.js'
import { errorText, isPassing, hasCode } from '../model/errors.js'
import { memberRemovedText } from '../raft/transport/connection.js'

/** A manager becomes a member of raft, or says where it is now. */
export const joinRaftCall = 'join-raft'
/** A manager that leaves the swarm asks to be a worker from now on, out of raft. */
export const leaveRaftCall = 'leave-raft'
/** Whose manager answers at an address. */
export const probeCall = 'probe'

const ResponseSchema = Type.Object({ addr: Type.String() })

const backoff = { firstMs: 100, maxMs: 5000 }

/** How long a manager that leaves asks the others for their consent, and how long it waits for each answer. */
const leaveTimeoutMs = 12_000
const leaveCallTimeoutMs = 4000

/**
 * Makes a manager known to the leader as a member of raft, under its present address, however long that takes.
 * @param isMember whether the log shows it so already.
 * @returns the address under which the others know this manager; `removed` when its member was taken out for
 *   good, and another one has to be made.
 */
export async function joinRaft(
  env: Env,
  options: {
    readonly memberId: string
    readonly addr: string
    readonly isMember: () => boolean
    /** A log that is not empty may say so when it has been read. */
    readonly firstDelayMs: number
    readonly callManagers: (name: string, args: unknown) => Promise<unknown>
  },
  signal: AbortSignal,
): Promise<{ readonly addr: string } | 'removed' | 'stopped'> {
  const { memberId, addr, isMember, firstDelayMs, callManagers } = options
  if (firstDelayMs > 0) await sleep(env, firstDelayMs, signal).catch(() => undefined)
  for (let failures = 1; !signal.aborted; failures++) {
    if (isMember()) return { addr }
    try {
      const response = await callManagers(joinRaftCall, {
        memberId,
        addr,
        clusterVersion: latestClusterVersion,
      })
      if (Value.Check(ResponseSchema, response)) return response
    } catch (error) {
      const text = errorText(error)
      if (text.includes(memberRemovedText)) return 'removed'
      env.log.info({ err: text }, 'this manager is not a member of raft yet; retrying')
    }
    await sleep(env, backoffMs(backoff, failures), signal).catch(() => undefined)
  }
  return 'stopped'
}

/**
 * Has the other managers take this one out of raft, so that they need no majority with it. The leader may change
 * meanwhile; it does if it is this one.
 * @param ready rejects when the swarm has no leader, and will not have one soon.
 * @throws {SwarmError} when they have not done it within 12 s, or refuse.
 */
export async function leaveRaft(
  env: Env,
  ready: () => Promise<void>,
  callManagers: (name: string, timeoutMs: number) => Promise<unknown>,
): Promise<void> {
  const endMs = env.monotonicMs() + leaveTimeoutMs
  for (;;) {
    await ready()
    try {
      await callManagers(leaveRaftCall, leaveCallTimeoutMs)
      return
    } catch (error) {
      // It is no longer a manager, but the answer that said so was lost.
      if (hasCode(error, 'PermissionDenied')) return
      if (!isPassing(error) || env.monotonicMs() >= endMs) throw error
    }
    await sleep(env, backoff.firstMs)
  }
}
