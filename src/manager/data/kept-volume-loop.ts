// When a replica restarts without its anonymous volumes, for example on another node, those volumes may hold the only
// copy of its data. `kept-volumes.ts` decides which of them to keep. This loop stores that in `Task.keptVolumes`, and
// releases the volumes that turn out to have no data.
import { mayHaveData } from '../../model/volumes/data-check.js'
import { SwarmError } from '../../model/errors.js'
import type { Service, Task } from '../../model/objects.js'
import { hasAtMostOneReplica } from '../../model/services/service-mode.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../loop/loop.js'
import { listLeftVolumes, listOutdatedRecords, setKeptState, type VolumeWithOwner } from './kept-volumes.js'

const backoff = { firstMs: 500, maxMs: 30_000 }
/** How often to check a kept volume again, because a prune can delete it without Skep's knowledge. */
const recheckMs = 300_000

/** Records the anonymous volumes that replicas leave behind, and asks their nodes whether they have data. */
export function createKeptVolumeLoop(inspect: InspectData): LoopFactory {
  return ({ store, newQueue, readEach }) => {
    const { view } = store
    const services = newQueue()
    /** The services whose nodes must be asked. A separate queue, so that a node that hangs does not delay `record`. */
    const checks = newQueue(backoff)

    function markService({ id, spec }: Service): void {
      const isSingle = hasAtMostOneReplica(spec)
      const isConcerned = (task: Task) => task.keptVolumes ?? (isSingle && task.status.container?.volumes)
      if (view.tasks.by('service', id).some(isConcerned)) services.add(id)
    }

    function markTask({ serviceId, keptVolumes }: Task): void {
      const service = view.services.get(serviceId)
      if (service === undefined) return
      // `markService` reads all tasks of the service, which is too slow for each change in a large one.
      if (hasAtMostOneReplica(service.spec)) markService(service)
      else if (keptVolumes) services.add(service.id)
    }

    async function record(id: string): Promise<void> {
      const service = view.services.get(id)
      if (service === undefined) return
      if (listOutdatedRecords(view, service).length > 0)
        await store.update((tx) => {
          const current = tx.services.get(id)
          if (current === undefined) return
          for (const { taskId, keptVolumes } of listOutdatedRecords(tx, current))
            tx.update('tasks', taskId, { keptVolumes })
        })
      const left = listLeftVolumes(view, service)
      if (left.some(({ volume }) => volume.state === 'unchecked')) checks.add(id)
      else if (left.length > 0) checks.addAfter(id, recheckMs)
    }

    async function checkVolume({ volume, owner }: VolumeWithOwner): Promise<void> {
      const node = view.nodes.get(owner.nodeId)
      // A container may write its files as it stops.
      if (node?.status.state !== 'ready' || mayRun(owner)) return
      const [facts] = (await inspect(node, [{ type: 'volume', source: volume.name }])) ?? []
      if (facts === undefined) throw new SwarmError('Unavailable', 'the node has not answered')
      const state = mayHaveData(facts) && facts.isUnwritten !== true ? 'written' : 'released'
      if (state !== volume.state) await store.update((tx) => setKeptState(tx, node.id, volume.name, state))
    }

    async function checkService(id: string): Promise<void> {
      const service = view.services.get(id)
      const left = service === undefined ? [] : listLeftVolumes(view, service)
      await Promise.all(left.map(checkVolume))
      if (left.length > 0) checks.addAfter(id, recheckMs)
    }

    readEach('services', view.services.unsorted(), markService)
    return {
      name: 'kept volumes',
      onChange({ table, id, before, after }) {
        if (table === 'tasks' && after !== undefined) markTask(after)
        if (table === 'services' && after !== undefined && before?.spec !== after.spec) markService(after)
        if (table === 'nodes' && before?.status.state !== after?.status.state)
          for (const task of view.tasks.by('node', id)) if (task.keptVolumes) markTask(task)
      },
      tick() {
        services.runEach(record)
        checks.runEach(checkService)
      },
    }
  }
}
