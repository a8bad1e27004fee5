import type { RaftMembers } from './control/context.js'
import type { Env } from '../env/env.js'
import { clusterError } from '../model/errors.js'
import type { Store } from '../store/store.js'

/** How long the leader lets a manager that leaves wait for an answer. It may ask again. */
const answerWithinMs = 3000

/**
 * Turns a manager that leaves the swarm into a worker outside of raft. Writes the wanted role first, so the change
 * happens as soon as enough managers answer, even if the leader changes or the node is already gone.
 * @param ownId the leader's own node, which its successor has to take out.
 * @throws {SwarmError} NotFound; FailedPrecondition for the last manager; Unavailable, DeadlineExceeded: ask again.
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
  if (isDone()) return
  await new Promise<void>((resolve, reject) => {
    const end = (settle: () => void) => {
      cancelTimer()
      unwatch()
      settle()
    }
    const cancelTimer = env.after(answerWithinMs, () =>
      end(() => reject(clusterError('DeadlineExceeded', `node ${nodeId} is still a manager`))),
    )
    const unwatch = store.watch(() => {
      if (isDone()) end(resolve)
    })
  })
}
