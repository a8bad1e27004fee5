import Value from 'typebox/value'
import Type from 'typebox'
import { backoffMs } from '../env/backoff.js'
import { sleep, type Env } from '../env/env.js'
import { latestClusterVersion } from '../model/cluster-version.js'
import { errorText, isTransient, hasCode } from '../model/errors.js'
import { memberRemovedText } from '../raft/transport/connection.js'

/** The call with which a manager joins Raft, or reports its new address. */
export const joinRaftCall = 'join-raft'
/** The call with which a leaving manager asks to be demoted and removed from Raft. */
export const leaveRaftCall = 'leave-raft'
/** The call that returns the ID of the node that listens at an address. */
export const probeCall = 'probe'

const ResponseSchema = Type.Object({ addr: Type.String() })

const backoff = { firstMs: 100, maxMs: 5000 }

/** How long a leaving manager retries its removal from Raft, and the timeout of each attempt. */
const leaveTimeoutMs = 12_000
const leaveCallTimeoutMs = 4000

/**
 * Asks the leader to add this manager to Raft under its current address. Retries until `signal` aborts.
 * @param options `isMember` returns whether the log already lists the manager under that address.
 * @returns the address under which the leader registered this manager; `removed` if its member ID was removed
 * permanently, and it needs a new one.
 */
export async function joinRaft(
  env: Env,
  options: {
    readonly memberId: string
    readonly addr: string
    readonly isMember: () => boolean
    /** Delay before the first join request. Meanwhile an existing Raft log can load and show that no join is needed. */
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
 * Asks the managers to remove this one from Raft, so that it no longer counts towards the quorum. Retries across leader
 * changes, which always happen if this manager is the leader.
 * @param ready rejects if the swarm has no leader, and will not have one soon.
 * @throws {SwarmError} if the managers refuse, or do not finish within `leaveTimeoutMs`.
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
      // An earlier attempt already demoted this node, but its response was lost.
      if (hasCode(error, 'PermissionDenied')) return
      if (!isTransient(error) || env.monotonicMs() >= endMs) throw error
    }
    await sleep(env, backoff.firstMs)
  }
}
