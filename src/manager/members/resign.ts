import { awaitState } from '../../store/await-state.js'
import type { RaftMembers } from '../control/context.js'
import type { Env } from '../../env/env.js'
import { clusterError } from '../../model/errors.js'
import type { Store } from '../../store/store.js'

/**
 * How long the leader waits for a leaving manager's demotion before it replies with an error. The manager can retry.
 */
const responseTimeoutMs = 3000

/**
 * Demotes a manager that is leaving the swarm, and waits until it is out of Raft. Writes the desired role first, so the
 * demotion completes as soon as there is a quorum, even if the leader changes or the node is already gone.
 * @param ownId the leader's node ID. If the leader itself resigns, its successor removes it.
 * @throws {SwarmError} NotFound; FailedPrecondition for the last manager; Unavailable or DeadlineExceeded if the caller
 * should retry.
 */
export async function resign(
  env: Env,
  store: Store,
  members: Pick<RaftMembers, 'has'>,
  { nodeId, ownId }: { readonly nodeId: string; readonly ownId: string },
): Promise<void> {
  await store.update((tx) => {
    const node = tx.nodes.get(nodeId)
    if (node === undefined) throw clusterError('NotFound', `node ${nodeId} not found`)
    if (node.spec.Role === 'worker') return
    if (!members.has(nodeId))
      throw clusterError('NotFound', `node ${nodeId} is not a member of the raft cluster`)
    const others = tx.nodes.list().filter(({ id, spec, witness }) => {
      return id !== nodeId && spec.Role === 'manager' && witness !== true
    })
    if (others.length === 0) {
      throw clusterError('FailedPrecondition', `node ${nodeId} is the last manager of the swarm`)
    }
    tx.update('nodes', nodeId, { spec: { ...node.spec, Role: 'worker' } })
  })
  if (nodeId === ownId) throw clusterError('Unavailable', `node ${nodeId} is handing its leadership over`)
  const isDone = () => store.view.nodes.get(nodeId)?.role !== 'manager'
  await awaitState(env, store, responseTimeoutMs, isDone)
  if (!isDone()) throw clusterError('DeadlineExceeded', `node ${nodeId} is still a manager`)
}
