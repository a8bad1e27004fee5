import { released } from '../../../model/cluster-volumes.js'
import type { Task, Volume, VolumePublishStatus } from '../../../model/objects.js'
import { isActiveTask, isDead } from '../../../model/task-predicates.js'
import type { Loop, LoopFactory } from '../../loop/loop.js'
import type { View } from '../../../store/schema.js'
import type { Commit, Store } from '../../../store/store.js'
import type { Tx } from '../../../store/transaction.js'
import { Work } from '../../loop/work.js'
import { stopTask } from '../../policy/stop-task.js'

/**
 * Stops tasks that use a draining cluster volume, and marks volumes for release from nodes that no longer use
 * them. `manager/csi` then calls the plugin.
 * Behaviour: moby/swarmkit manager/orchestrator/volumeenforcer, manager/scheduler/scheduler.go.
 */
class VolumeEnforcer implements Loop {
  readonly name = 'volume enforcer'
  readonly #store: Store
  readonly #dirty = new Set<string>()

  constructor(store: Store) {
    this.#store = store
  }

  start(view: View): void {
    for (const { id } of view.volumes.list()) this.#dirty.add(id)
  }

  stop(): void {
    this.#dirty.clear()
  }

  onCommit({ changes }: Commit): void {
    for (const change of changes) {
      if (change.table === 'volumes') this.#dirty.add(change.id)
      if (change.table !== 'tasks' || change.before?.volumes === undefined) continue
      if (change.after !== undefined && !isDead(change.after)) continue
      for (const { id } of change.before.volumes) this.#dirty.add(id)
    }
  }

  get hasWork(): boolean {
    return this.#dirty.size > 0
  }

  async tick(signal: AbortSignal): Promise<void> {
    const work = new Work(this.#store, signal)
    await work.updateEach(this.#dirty, (tx, id) => {
      enforce(tx, id)
      return tx.tasks.countBy('volume', id)
    })
    await work.end()
  }
}

function enforce(tx: Tx, volumeId: string): void {
  const volume = tx.volumes.get(volumeId)
  if (volume === undefined) return
  const tasks = tx.tasks.by('volume', volumeId)
  for (const id of tasksToStop(volume, tasks)) {
    stopTask(tx, id, 'volume enforcer', 'attached to volume which is being drained')
  }
  const publishStatus = stillDesired(volume, tasks)
  if (publishStatus !== undefined) tx.update('volumes', volumeId, { publishStatus })
}

/** Returns the IDs of the tasks that must stop because their volume is being drained. */
export function tasksToStop({ spec }: Volume, tasks: readonly Task[]): readonly string[] {
  if (spec.Availability !== 'drain') return []
  return tasks.filter(isActiveTask).map(({ id }) => id)
}

/**
 * Returns the volume's `publishStatus`, with the nodes that no longer use the volume marked for release. Returns
 * undefined if nothing changes.
 */
export function stillDesired(
  { publishStatus = [] }: Volume,
  tasks: readonly Task[],
): readonly VolumePublishStatus[] | undefined {
  const users = new Set(tasks.filter((task) => !isDead(task)).map(({ nodeId }) => nodeId))
  const next = publishStatus.map((status) => (users.has(status.nodeId) ? status : released(status)))
  return next.every((one, at) => one === publishStatus[at]) ? undefined : next
}

export const volumeEnforcer: LoopFactory = (_env, store) => new VolumeEnforcer(store)
