import type { Node } from '../model/objects.js'
import type { ManagerReader, ManagerStatus } from './backend.js'
import type { SwarmState } from './schema/types.js'

export type ManagerCount = SwarmState['managers']

/** Returns each manager's node and status. Filters out workers first, because asking Raft about every node is slow. */
export function listManagers(
  manager: ManagerReader,
): readonly { readonly node: Node; readonly status: ManagerStatus }[] {
  return manager.view.nodes
    .unsorted()
    .filter(({ role }) => role === 'manager')
    .flatMap((node) => {
      const status = manager.managerStatus(node)
      return status === undefined ? [] : [{ node, status }]
    })
}

/** Counts all managers, and those that this manager sees as reachable. */
export function countManagers(manager: ManagerReader): ManagerCount {
  const managers = listManagers(manager)
  const total = managers.length
  const reachable = managers.filter(({ status }) => status.reachability === 'reachable').length
  return { total, reachable, spare: reachable - (Math.floor(total / 2) + 1) }
}
