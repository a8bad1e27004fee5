import type { DataFacts } from '../../model/data-check.js'
import { localMountsOf, volumeKey } from '../../model/local-volumes.js'
import type { LocalVolume, Task } from '../../model/objects.js'
import { isActiveTask } from '../../model/task-predicates.js'
import type { View } from '../../store/store.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../loop/loop.js'
import { releaseCopy } from './choices.js'
import { copiesOf } from './copies.js'

const backoff = { firstMs: 500, maxMs: 10_000 }

/**
 * Deletes the record of a copy once the user has removed both its services and its volume or node. A prune can bypass
 * Skep, so the loop asks the node when a new task waits for the volume.
 */
export function dataReleaseLoop(inspect: InspectData): LoopFactory {
  return ({ store, newQueue }) => {
    const { view } = store
    const copies = newQueue(backoff)
    const add = (some: readonly LocalVolume[]) =>
      copies.addAll(some.filter((copy) => isAbandoned(view, copy)))

    async function isGone(copy: LocalVolume): Promise<boolean> {
      const node = view.nodes.get(copy.nodeId)
      if (node === undefined) return true
      // A path may be on a disk that is not mounted, and a restored swarm may have new hosts.
      if (copy.type !== 'volume' || copy.isUnconfirmed || node.status.state !== 'ready') return false
      if (!view.tasks.by('localVolume', volumeKey(copy)).some(isWaiting)) return false
      const [facts] = (await inspect(node, [copy])) ?? []
      if (facts === undefined) throw new Error('the node has not answered')
      return wasRemoved(copy, facts)
    }

    async function check(id: string): Promise<void> {
      const asked = view.localVolumes.get(id)
      if (asked === undefined || !isAbandoned(view, asked) || !(await isGone(asked))) return
      await store.update((tx) => {
        const copy = tx.localVolumes.get(id)
        if (copy?.stamp?.atMs === asked.stamp?.atMs && copy && isAbandoned(tx, copy)) releaseCopy(tx, copy)
      })
    }

    add(view.localVolumes.unsorted())
    return {
      name: 'data release',
      onChange({ table, id, before, after }) {
        if (table === 'services' && after === undefined)
          add(view.localVolumes.by('service', before?.spec.Name ?? ''))
        if (table === 'nodes' && before?.status.state !== after?.status.state)
          add(view.localVolumes.unsorted().filter(({ nodeId }) => nodeId === id))
        if (table === 'tasks' && after !== undefined && isWaiting(after))
          add(localMountsOf(after).flatMap((mount) => copiesOf(view, mount)))
      },
      tick() {
        for (const id of copies.take()) copies.run(id, () => check(id))
      },
    }
  }
}

/** Whether the scheduler or a node holds the task back for its data. */
function isWaiting(task: Task): boolean {
  return isActiveTask(task) && (task.status.dataWait ?? task.status.dataFault) !== undefined
}

/** Whether all services that have used the copy were removed. A new one of the same name has another ID. */
function isAbandoned(view: View, { users, mountedBy, hold }: LocalVolume): boolean {
  const isUsed = users.length > 0 && mountedBy.length > 0
  return isUsed && hold === undefined && mountedBy.every(({ serviceId }) => !view.services.get(serviceId))
}

/** A volume in the engine's own storage that has lost its stamp was removed, and then created again. */
function wasRemoved({ stamp }: LocalVolume, facts: DataFacts): boolean {
  return !facts.exists || (facts.isPlain === true && stamp?.id !== undefined && facts.stamp === undefined)
}
