import type { KeyGuard } from '../../../env/error-boundary.js'
import type { Node } from '../../../model/objects.js'
import { sameValue } from '../equal.js'
import type { LoopFactory } from '../../loop/loop.js'
import type { Tx } from '../../../store/transaction.js'
import { mayChangeEligibility } from '../node.js'
import { planEnforcement } from './plan.js'
import { stopTask } from '../../policy/stop-task.js'

/**
 * Stops tasks whose node no longer meets their constraints or reservations.
 *
 * It sets the task's desired state to SHUTDOWN, and the slot gets a new task. swarmkit marks the task REJECTED instead,
 * so its resources count as free while the container is still using them.
 */
export const constraintEnforcer: LoopFactory = ({ store, newQueue }) => {
  const nodes = newQueue()
  const failedTasks = newQueue()
  nodes.addAll(store.view.nodes.list())
  return {
    name: 'constraint enforcer',
    onChange({ table, id, before, after }) {
      if (table === 'nodes' && mayMatter(before, after)) nodes.add(id)
    },
    tick(work) {
      for (const id of failedTasks.take().flatMap((taskId) => store.view.tasks.get(taskId)?.nodeId ?? []))
        nodes.add(id)
      return work.updateEach(nodes, (tx, id) => enforce(tx, id, failedTasks.errors.guard))
    },
  }
}

function mayMatter(before: Node | undefined, after: Node | undefined): boolean {
  if (before === undefined || after === undefined) return false
  if (mayChangeEligibility(before, after)) return true
  return !sameValue(before.description?.Resources, after.description?.Resources)
}

/** @returns the number of tasks checked. */
function enforce(tx: Tx, nodeId: string, guard: KeyGuard): number {
  const node = tx.nodes.get(nodeId)
  if (node === undefined) return 0
  const tasks = tx.tasks.by('node', nodeId)
  for (const id of planEnforcement(node, tasks, (serviceId) => tx.services.get(serviceId), guard)) {
    stopTask(tx, id, 'constraint enforcer', 'assigned node no longer meets constraints')
  }
  return tasks.length
}
