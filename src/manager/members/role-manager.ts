import type { Env } from '../../env/env.js'
import { SwarmError, errorText } from '../../model/errors.js'
import type { Node } from '../../model/objects.js'
import type { Change, Store } from '../../store/store.js'
import type { ManagerMembers } from './manager-members.js'

/** Delay before retrying a role change that could not complete. */
const retryMs = 250

/**
 * Reconciles each node's role with its spec, on the leader. A promoted node becomes a manager immediately, and joins
 * Raft itself once it has a manager certificate. A demoted node leaves Raft first, and only then becomes a worker.
 * Behaviour: moby/swarmkit manager/role_manager.go.
 */
export class RoleManager {
  readonly #env: Env
  readonly #store: Store
  readonly #members: ManagerMembers
  readonly #nodeId: string
  readonly #unwatch: () => void
  #cancelTimer: () => void = () => undefined
  #running: Promise<void> | undefined
  #again = false
  #isStopped = false

  /** @param nodeId the ID of this leader's node. */
  constructor(env: Env, store: Store, members: ManagerMembers, nodeId: string) {
    this.#env = env
    this.#store = store
    this.#members = members
    this.#nodeId = nodeId
    this.#unwatch = store.watch(({ changes }) => {
      if (changes.some(concernsRoles)) this.kick()
    })
    members.onJoined(() => this.kick())
    this.kick()
  }

  /** Starts a reconciliation, or queues another one if one is running. */
  kick(): void {
    if (this.#isStopped) return
    this.#cancelTimer()
    if (this.#running !== undefined) {
      this.#again = true
      return
    }
    this.#running = this.#run()
  }

  async stop(): Promise<void> {
    this.#isStopped = true
    this.#unwatch()
    this.#cancelTimer()
    await this.#running
  }

  async #run(): Promise<void> {
    let isDone = false
    do {
      this.#again = false
      isDone = await this.#reconcile()
    } while (this.#again && !this.#isStopped)
    this.#running = undefined
    if (!isDone && !this.#isStopped) this.#cancelTimer = this.#env.after(retryMs, () => this.kick())
  }

  /** Runs one reconciliation pass. Returns false if a step failed and must be retried. */
  async #reconcile(): Promise<boolean> {
    let isDone = true
    for (const node of this.#store.view.nodes.list()) {
      if (this.#isStopped || !this.#members.leads) return true
      if (node.spec.Role === node.role) continue
      const step = node.spec.Role === 'manager' ? this.#promote(node) : this.#demote(node)
      if (!(await this.#tried(`node ${node.id} could not change its role yet`, step))) isDone = false
    }
    for (const member of this.#members.list()) {
      if (this.#isStopped || !this.#members.leads) return true
      const node = this.#store.view.nodes.get(member.nodeId)
      const isGone = node === undefined && member.nodeId !== this.#nodeId
      // A worker can be a Raft member if it was demoted while it was joining.
      if (isGone || node?.role === 'worker') {
        const step = this.#members.remove(member.nodeId)
        if (!(await this.#tried(`${member.nodeId}, which is no manager, stays in raft`, step))) isDone = false
      } else if (member.kind === 'learner') {
        const step = this.#members.promote(member)
        if (!(await this.#tried(`manager ${member.nodeId} has no vote yet`, step))) isDone = false
      }
    }
    return isDone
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

  async #tried(what: string, step: Promise<void>): Promise<boolean> {
    try {
      await step
      return true
    } catch (error) {
      const isExpected =
        error instanceof SwarmError && ['Unavailable', 'FailedPrecondition'].includes(error.code)
      if (isExpected) this.#env.log.debug({ err: errorText(error) }, what)
      else this.#env.log.warn({ err: errorText(error) }, what)
      return false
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
  return after === undefined || after.role !== after.spec.Role || (before ?? after).role !== after.role
}
