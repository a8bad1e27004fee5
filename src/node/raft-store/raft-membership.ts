import { backoffMs } from '../../env/backoff.js'
import { sleep, type Env } from '../../env/env.js'
import { latestClusterVersion } from '../../model/cluster/cluster-version.js'
import { errorText, isTransient, hasCode, hasReason } from '../../model/errors.js'
import { joinRaftCall, leaveRaftCall } from '../../wire/calls/manager-calls.js'
import type { Callee } from '../../wire/rpc/index.js'

const backoff = { firstMs: 100, maxMs: 5000 }

/** How long a leaving manager retries its removal from Raft. */
const leaveTimeoutMs = 12_000

/**
 * Asks the leader to add this manager to Raft with its current address. Retries until `signal` aborts.
 * @param options `isMember` returns whether the Raft log already lists this manager with that address.
 * @returns the address that the leader registered, or `removed` if this manager's member ID was permanently removed and
 * it needs a new one.
 */
export async function joinRaft(
  env: Env,
  options: {
    readonly memberId: string
    readonly addr: string
    readonly isMember: () => boolean
    /** Delay before the first join request. It gives an existing Raft log time to load, in case we already joined. */
    readonly firstDelayMs: number
    readonly managers: Pick<Callee, 'call'>
  },
  signal: AbortSignal,
): Promise<{ readonly addr: string } | 'removed' | 'stopped'> {
  const { memberId, addr, isMember, firstDelayMs, managers } = options
  if (firstDelayMs > 0) await sleep(env, firstDelayMs, signal).catch(() => undefined)
  for (let failures = 1; !signal.aborted; failures++) {
    if (isMember()) return { addr }
    try {
      return await managers.call(joinRaftCall, { memberId, addr, clusterVersion: latestClusterVersion })
    } catch (error) {
      if (hasReason(error, 'member-removed')) return 'removed'
      env.log.info({ err: errorText(error) }, 'this manager is not a member of raft yet; retrying')
    }
    await sleep(env, backoffMs(backoff, failures), signal).catch(() => undefined)
  }
  return 'stopped'
}

/**
 * Asks the managers to remove this node from Raft, so that it no longer counts towards the quorum. It retries if the
 * leader changes, which is bound to happen if this node is the leader.
 * @param ready called before each attempt. It rejects if the swarm has no leader and will not have one soon.
 * @throws {SwarmError} if the managers refuse, or do not finish within `leaveTimeoutMs`.
 */
export async function leaveRaft(
  env: Env,
  ready: () => Promise<void>,
  managers: Pick<Callee, 'call'>,
): Promise<void> {
  const endMs = env.monotonicMs() + leaveTimeoutMs
  for (;;) {
    await ready()
    try {
      await managers.call(leaveRaftCall, null)
      return
    } catch (error) {
      // An earlier attempt already demoted this node, but its response was lost.
      if (hasCode(error, 'PermissionDenied')) return
      if (!isTransient(error) || env.monotonicMs() >= endMs) throw error
    }
    await sleep(env, backoff.firstMs)
  }
}
