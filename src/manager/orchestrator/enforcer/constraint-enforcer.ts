import type { Node } from '../../../model/objects.js'
import { sameValue } from '../equal.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { View } from '../../../store/schema.js'
import type { Commit, Store } from '../../../store/store.js'
import type { Tx } from '../../../store/transaction.js'
import { mayChangeEligibility } from '../node.js'
import { Work } from '../../loop/work.js'
import { planEnforcement } from './plan.js'
import { stopTask } from '../../policy/stop-task.js'

/**
 * Stops tasks whose node no longer meets their constraints or reservations.
 *
 * It sets the task's desired state to SHUTDOWN, and the slot gets a new task. swarmkit marks the task REJECTED instead,
 * so its resources count as free while the container is still using them.
 */
class ConstraintEnforcer implements Loop {
  readonly name = 'constraint enforcer'
  readonly #store: Store
  readonly #dirtyNodes = new Set<string>()

  constructor(store: Store) {
    this.#store = store
  }

  start(view: View): void {
    for (const { id } of view.nodes.list()) this.#dirtyNodes.add(id)
  }

  stop(): void {
    this.#dirtyNodes.clear()
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) {
      if (change.table === 'nodes' && mayMatter(change.before, change.after)) this.#dirtyNodes.add(change.id)
    }
  }

  get hasWork(): boolean {
    return this.#dirtyNodes.size > 0
  }

  async tick(signal: AbortSignal): Promise<void> {
    const work = new Work(this.#store, signal)
    await work.updateEach(this.#dirtyNodes, enforce)
    await work.end()
  }
}

function mayMatter(before: Node | undefined, after: Node | undefined): boolean {
  if (before === undefined || after === undefined) return false
  if (mayChangeEligibility(before, after)) return true
  return !sameValue(before.description?.Resources, after.description?.Resources)
}

/** @returns the number of tasks checked. */
function enforce(tx: Tx, nodeId: string): number {
  const node = tx.nodes.get(nodeId)
  if (node === undefined) return 0
  const tasks = tx.tasks.by('node', nodeId)
  for (const id of planEnforcement(node, tasks, (serviceId) => tx.services.get(serviceId))) {
    stopTask(tx, id, 'constraint enforcer', 'assigned node no longer meets constraints')
  }
  return tasks.length
}

export const constraintEnforcer: LoopFactory = (_env, store) => new ConstraintEnforcer(store)
