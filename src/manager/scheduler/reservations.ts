import { memoize } from '../../env/memoize.js'
import type { Task } from '../../model/objects.js'
import type { View } from '../../store/schema.js'
import { loadOf } from './node-info.js'

interface Reservations {
  readonly nanoCpus: number
  readonly memoryBytes: number
}

/** Caches each node's total reservations. The key is the node's task array, which is replaced when a task changes. */
const totalOf = memoize(sum)

/** Resources that the tasks on a node have reserved. */
export function reservedOn(view: Pick<View, 'tasks'>, nodeId: string): Reservations {
  return totalOf(view.tasks.by('node', nodeId))
}

function sum(tasks: readonly Task[]): Reservations {
  let nanoCpus = 0
  let memoryBytes = 0
  for (const task of tasks) {
    const load = loadOf(task)
    nanoCpus += load?.nanoCpus ?? 0
    memoryBytes += load?.memoryBytes ?? 0
  }
  return { nanoCpus, memoryBytes }
}
