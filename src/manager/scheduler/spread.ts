import { getOrInsert } from '../../env/maps.js'

/**
 * A branch of the tree built from a service's spread preferences. It groups the nodes that share a label value, such as
 * all nodes in one zone.
 */
export interface Branch {
  /** Number of the service's active tasks in this branch. */
  tasks: number
  readonly children: Map<string, Branch>
  /** Places up to `count` tasks, and returns how many. Absent on inner branches, and if no node passes the filters. */
  leaf?: { place(count: number): number }
}

export function newBranch(): Branch {
  return { tasks: 0, children: new Map() }
}

/**
 * Returns the branch at `path`, creating it if needed, and adds `tasks` to the task count of each branch along the way.
 */
export function branchAt(root: Branch, path: readonly string[], tasks: number): Branch {
  let branch = root
  branch.tasks += tasks
  for (const value of path) {
    branch = getOrInsert(branch.children, value, newBranch)
    branch.tasks += tasks
  }
  return branch
}

/**
 * Places `count` tasks in `branch` so that its children end up with equal task counts, as far as node capacity allows.
 * The emptiest children are filled first.
 * @returns the number of tasks placed.
 * Behaviour: moby/swarmkit manager/scheduler/scheduler.go, scheduleNTasksOnSubtree. swarmkit may give a branch more
 * than its share while another is above the average.
 */
export function distribute(branch: Branch, count: number): number {
  if (branch.children.size === 0) {
    const placed = branch.leaf?.place(count) ?? 0
    branch.tasks += placed
    return placed
  }
  let usable = [...branch.children.values()]
  let left = count
  while (left > 0 && usable.length > 0) {
    const full = new Set<Branch>()
    for (const { child, share } of shares(usable, left)) {
      const placed = distribute(child, share)
      left -= placed
      if (placed < share) full.add(child)
    }
    if (full.size === 0) break
    usable = usable.filter((child) => !full.has(child))
  }
  branch.tasks += count - left
  return count - left
}

/**
 * Decides how many of `count` new tasks each child gets. Children with the fewest tasks are topped up first: if they
 * have 0, 2 and 9 tasks, then 4 new ones are split 3, 1 and 0.
 */
function shares(children: readonly Branch[], count: number): { child: Branch; share: number }[] {
  const sorted = children.toSorted((a, b) => a.tasks - b.tasks)
  let total = count
  let filled = 0
  for (const child of sorted) {
    // Stop if this child already has as many tasks as the previous ones will have after sharing the new tasks.
    if (filled > 0 && child.tasks * filled >= total) break
    total += child.tasks
    filled++
  }
  const level = Math.floor(total / filled)
  const remainder = total % filled
  return sorted
    .slice(0, filled)
    .map((child, at) => ({ child, share: level + (at < remainder ? 1 : 0) - child.tasks }))
    .filter(({ share }) => share > 0)
}
