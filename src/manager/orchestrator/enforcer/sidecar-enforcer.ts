import { acceptsTasks } from '../../../model/nodes/node-absence.js'
import type { Task } from '../../../model/objects.js'
import { isSidecar, ownerEndedText } from '../../../model/services/sidecars.js'
import { awaitsScheduling, isActiveTask, runsAsDesired } from '../../../model/tasks/task-predicates.js'
import type { Tx } from '../../../store/transaction.js'
import { findCommonNodes } from '../../data/sidecar-nodes.js'
import type { LoopFactory } from '../../loop/loop.js'
import { findOwnerTask, mayOwnNetwork } from '../../policy/sidecars.js'
import { interruptTask } from '../../policy/stop-task.js'

/**
 * Keeps sidecars with their network owners. It stops a sidecar's task when the task that owns its network ends or must
 * stop, and restarts an owner whose sidecar can run only on another node.
 */
export const createSidecarEnforcer: LoopFactory = ({ store, newQueue, readEach }) => {
  const queue = newQueue()
  /** The IDs of the sidecars' tasks that wait for a node. */
  const waiting = new Set<string>()

  function track(id: string, task: Task | undefined): void {
    waiting.delete(id)
    if (task === undefined || !isSidecar(task.serviceAnnotations.labels)) return
    if (awaitsScheduling(task)) waiting.add(id)
    queue.add(id)
  }

  readEach('tasks', store.view.tasks.unsorted(), (task) => track(task.id, task))
  return {
    name: 'sidecar enforcer',
    onChange({ table, id, after }) {
      if (table === 'tasks') {
        track(id, after)
        queue.addAll(store.view.tasks.by('networkOwner', id))
      }
      if (waiting.size === 0) return
      const isOwnerTask = table === 'tasks' && after !== undefined && mayOwnNetwork(store.view, after)
      if (isOwnerTask || ['services', 'nodes', 'localVolumes'].includes(table))
        for (const taskId of waiting) queue.add(taskId)
    },
    tick: (work) => work.updateEach(queue, enforce),
  }
}

/** @returns the number of tasks checked. */
function enforce(tx: Tx, taskId: string): number {
  const task = tx.tasks.get(taskId)
  if (task === undefined || !isActiveTask(task)) return 0
  if (awaitsScheduling(task)) moveOwner(tx, task)
  else stopWithOwner(tx, task)
  return 1
}

function stopWithOwner(tx: Tx, sidecar: Task): void {
  const ownerId = sidecar.assignment?.networkOwnerId
  // A backup tool may be copying the data of a container that it has stopped.
  if (ownerId === undefined || sidecar.status.isStopped) return
  const owner = tx.tasks.get(ownerId)
  if (owner === undefined || !runsAsDesired(owner))
    interruptTask(tx, sidecar, ownerEndedText, 'sidecar enforcer')
}

/** Restarts the owner of a waiting sidecar if only other nodes suit both. The scheduler then chooses one of those. */
function moveOwner(tx: Tx, sidecar: Task): void {
  const owner = findOwnerTask(tx, sidecar)
  const node = tx.nodes.get(owner?.nodeId)
  if (owner === undefined || node === undefined || owner.requested?.restart) return
  // A drain moves the owner anyway, and a paused or disconnected node keeps its tasks.
  if (!acceptsTasks(node)) return
  if (findCommonNodes(tx, owner)?.includes(node.id) === false)
    tx.update('tasks', owner.id, { requested: { restart: true } })
}
