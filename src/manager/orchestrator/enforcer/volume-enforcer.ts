import { markReleased } from '../../../model/volumes/cluster-volumes.js'
import type { Task, Volume, VolumePublishStatus } from '../../../model/objects.js'
import { isActiveTask, isDead } from '../../../model/tasks/task-predicates.js'
import type { LoopFactory } from '../../loop/loop.js'
import type { Tx } from '../../../store/transaction.js'
import { stopTask } from '../../policy/stop-task.js'

/**
 * Stops tasks that use a draining cluster volume, and marks volumes for release from nodes that no longer use
 * them. `manager/csi` then calls the plugin.
 * Behaviour: moby/swarmkit manager/orchestrator/volumeenforcer, manager/scheduler/scheduler.go.
 */
export const createVolumeEnforcer: LoopFactory = ({ store, newQueue }) => {
  const volumes = newQueue()
  volumes.addAll(store.view.volumes.list())
  return {
    name: 'volume enforcer',
    onChange({ table, id, before, after }) {
      if (table === 'volumes') volumes.add(id)
      if (table === 'tasks' && (after === undefined || isDead(after)))
        volumes.addAll(before?.assignment?.volumes ?? [])
    },
    tick: (work) => work.updateEach(volumes, enforce),
  }
}

/** @returns the number of tasks checked. */
function enforce(tx: Tx, volumeId: string): number {
  const volume = tx.volumes.get(volumeId)
  if (volume === undefined) return 0
  const tasks = tx.tasks.by('volume', volumeId)
  for (const id of listTasksToStop(volume, tasks)) {
    stopTask(tx, id, 'volume enforcer', 'attached to volume which is being drained')
  }
  const publishStatus = withUnusedReleased(volume, tasks)
  if (publishStatus !== undefined) tx.update('volumes', volumeId, { publishStatus })
  return tasks.length
}

/** Returns the IDs of the tasks that must stop because their volume is being drained. */
export function listTasksToStop({ spec }: Volume, tasks: readonly Task[]): readonly string[] {
  if (spec.Availability !== 'drain') return []
  return tasks.filter(isActiveTask).map(({ id }) => id)
}

/**
 * Returns the volume's `publishStatus`, with the nodes that no longer use the volume marked for release. Returns
 * undefined if nothing changes.
 */
export function withUnusedReleased(
  { publishStatus = [] }: Volume,
  tasks: readonly Task[],
): readonly VolumePublishStatus[] | undefined {
  const users = new Set(tasks.filter((task) => !isDead(task)).map(({ nodeId }) => nodeId))
  const next = publishStatus.map((status) => (users.has(status.nodeId) ? status : markReleased(status)))
  return next.every((status, at) => status === publishStatus[at]) ? undefined : next
}
