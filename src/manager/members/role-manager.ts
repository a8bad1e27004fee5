import type { Env } from '../../env/env.js'
import type { WorkQueue } from '../../env/work-queue.js'
import { SwarmError } from '../../model/errors.js'
import type { Node } from '../../model/objects.js'
import { MembershipError, NotLeaderError } from '../../raft/index.js'
import type { Change, Store } from '../../store/store.js'
import { wholeCluster, type Loop, type LoopContext, type LoopFactory } from '../loop/loop.js'
import type { Work } from '../loop/work.js'
import type { ManagerMembers } from './manager-members.js'

/** Delay before retrying a role change that could not complete. */
const retryMs = 250

/**
 * Reconciles each node's role with its spec, on the leader. A promoted node becomes a manager immediately, and joins
 * Raft itself once it has a manager certificate. A demoted node leaves Raft first, and only then becomes a worker.
 * Behaviour: moby/swarmkit manager/role_manager.go.
 */
class RoleManager implements Loop {
  readonly name = 'role manager'
  readonly #env: Env
  readonly #store: Store
  readonly #members: ManagerMembers
  readonly #nodeId: string
  readonly #queue: WorkQueue

  constructor({ env, store, newQueue }: LoopContext, members: ManagerMembers, nodeId: string) {
    this.#env = env
    this.#store = store
    this.#members = members
    this.#nodeId = nodeId
    this.#queue = newQueue()
    members.onJoined(() => this.#queue.add(wholeCluster))
  }

  onChange(change: Change): void {
    if (concernsRoles(change)) this.#queue.add(wholeCluster)
  }

  async tick(work: Work): Promise<void> {
    this.#queue.forget(wholeCluster)
    this.#queue.take()
    for (const node of this.#store.view.nodes.list()) {
      if (!work.canContinue || !this.#members.leads) return
      if (node.spec.Role === node.role) continue
      const step = () => (node.spec.Role === 'manager' ? this.#promote(node) : this.#demote(node))
      await this.#orRetry(node.id, step, `node ${node.id} could not change its role yet`)
    }
    for (const member of this.#members.list()) {
      if (!work.canContinue || !this.#members.leads) return
      const { nodeId, kind } = member
      const node = this.#store.view.nodes.get(nodeId)
      const isGone = node === undefined && nodeId !== this.#nodeId
      // A worker can be a Raft member if it was demoted while it was joining.
      if (isGone || node?.role === 'worker')
        await this.#orRetry(
          nodeId,
          () => this.#members.remove(nodeId),
          `${nodeId}, which is no manager, stays in raft`,
        )
      else if (kind === 'learner')
        await this.#orRetry(nodeId, () => this.#members.promote(member), `manager ${nodeId} has no vote yet`)
    }
  }

  async #promote(node: Node): Promise<void> {
    await this.#store.update((tx) => {
      if (tx.nodes.get(node.id)?.spec.Role === 'manager') tx.update('nodes', node.id, { role: 'manager' })
    })
  }

  async #demote(node: Node): Promise<void> {
    if (this.#members.has(node.id)) {
      if (node.id === this.#nodeId) {
        // The leader is being demoted, so it hands over first. The next leader will then remove this node from Raft.
        await this.#members.transferLeadership()
        return
      }
      await this.#members.remove(node.id)
    }
    await this.#store.update((tx) => {
      if (tx.nodes.get(node.id)?.spec.Role === 'worker') {
        tx.update('nodes', node.id, { role: 'worker', managerAddr: undefined })
      }
    })
  }

  async #orRetry(nodeId: string, step: () => Promise<void>, what: string): Promise<void> {
    if (this.#queue.errors.isBackingOff(nodeId)) return
    try {
      await step()
    } catch (error) {
      const isRefusal = [SwarmError, NotLeaderError, MembershipError].some((type) => error instanceof type)
      if (!isRefusal) return this.#queue.errors.fail(nodeId, error)
      const isExpected =
        error instanceof SwarmError && ['Unavailable', 'FailedPrecondition'].includes(error.code)
      if (isExpected) this.#env.log.debug({ err: error }, what)
      else this.#env.log.warn({ err: error }, what)
      this.#queue.addAfter(wholeCluster, retryMs)
    }
  }
}

/** @param nodeId the ID of this leader's node. */
export function roleLoop(members: ManagerMembers, nodeId: string): LoopFactory {
  return (context) => new RoleManager(context, members, nodeId)
}

/**
 * Whether a store change calls for reconciling node roles. A newly created manager node does not: it triggers a
 * reconciliation later, when it joins Raft.
 */
function concernsRoles(change: Change): boolean {
  if (change.table !== 'nodes') return false
  const { before, after } = change
  return after === undefined || after.role !== after.spec.Role || (before ?? after).role !== after.role
}
