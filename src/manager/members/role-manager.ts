import type { Env } from '../../env/env.js'
import { SwarmError, clusterError } from '../../model/errors.js'
import type { Node } from '../../model/objects.js'
import { MembershipError, NoLeaderError, NotLeaderError } from '../../raft/index.js'
import { type Change, awaitState, type Store } from '../../store/store.js'
import type { RaftMembers } from '../control/context.js'
import { wholeCluster, type LoopFactory } from '../loop/loop.js'
import type { ManagerMembers } from './manager-members.js'

/** Delay before retrying a role change that could not complete. */
const retryMs = 250

/**
 * Reconciles each node's role with its spec, on the leader. A promoted node becomes a manager immediately, and joins
 * Raft itself once it has a manager certificate. A demoted node leaves Raft first, and only then becomes a worker.
 * Behaviour: moby/swarmkit manager/role_manager.go.
 */
export function createRoleLoop(members: ManagerMembers, ownNodeId: string): LoopFactory {
  return ({ env, store, newQueue }) => {
    const queue = newQueue()

    async function promote(node: Node): Promise<void> {
      await store.update((tx) => {
        if (tx.nodes.get(node.id)?.spec.Role === 'manager') tx.update('nodes', node.id, { role: 'manager' })
      })
    }

    async function demote(node: Node): Promise<void> {
      if (members.has(node.id)) {
        if (node.id === ownNodeId) {
          // The leader is being demoted, so it hands over first. The next leader will then remove this node from Raft.
          await members.transferLeadership()
          return
        }
        await members.remove(node.id)
      }
      await store.update((tx) => {
        if (tx.nodes.get(node.id)?.spec.Role === 'worker') {
          tx.update('nodes', node.id, { role: 'worker', managerAddr: undefined })
        }
      })
    }

    /** Runs one step of a role change. If Raft or the store refuses it, logs `what` and schedules another tick. */
    async function orRetry(nodeId: string, step: () => Promise<void>, what: string): Promise<void> {
      if (queue.errors.isBackingOff(nodeId)) return
      try {
        await step()
      } catch (error) {
        const isRefusal = [SwarmError, NoLeaderError, NotLeaderError, MembershipError].some(
          (type) => error instanceof type,
        )
        if (!isRefusal) return queue.errors.fail(nodeId, error)
        const isExpected =
          error instanceof SwarmError && ['Unavailable', 'FailedPrecondition'].includes(error.code)
        if (isExpected) env.log.debug({ err: error }, what)
        else env.log.warn({ err: error }, what)
        queue.addAfter(wholeCluster, retryMs)
      }
    }

    members.onJoined(() => queue.add(wholeCluster))
    return {
      name: 'role manager',
      onChange(change) {
        if (concernsRoles(change)) queue.add(wholeCluster)
      },
      async tick(work) {
        queue.forget(wholeCluster)
        queue.take()
        for (const node of store.view.nodes.list()) {
          if (!work.canContinue || !members.leads) return
          if (node.spec.Role === node.role) continue
          const step = () => (node.spec.Role === 'manager' ? promote(node) : demote(node))
          await orRetry(node.id, step, `node ${node.id} could not change its role yet`)
        }
        for (const member of members.list()) {
          if (!work.canContinue || !members.leads) return
          const { nodeId, kind } = member
          const node = store.view.nodes.get(nodeId)
          const isGone = node === undefined && nodeId !== ownNodeId
          // A worker can be a Raft member if it was demoted while it was joining.
          if (isGone || node?.role === 'worker')
            await orRetry(
              nodeId,
              () => members.remove(nodeId),
              `${nodeId}, which is no manager, stays in raft`,
            )
          else if (kind === 'learner')
            await orRetry(nodeId, () => members.promote(member), `manager ${nodeId} has no vote yet`)
        }
      },
    }
  }
}

/**
 * Whether a store change calls for reconciling node roles. A newly created manager node does not: it triggers a
 * reconciliation later, when it joins Raft.
 */
function concernsRoles(change: Change): boolean {
  if (change.table !== 'nodes') return false
  const { before, after } = change
  if (after === undefined || after.role !== after.spec.Role) return true
  return before !== undefined && before.role !== after.role
}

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
