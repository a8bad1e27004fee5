// A client that is built on a database's image, such as a backup tool, also has that image's `VOLUME`, but leaves it
// empty. This loop finds that out while the node responds, so that the client does not wait for a dead node.
import { SwarmError } from '../../model/errors.js'
import type { Task } from '../../model/objects.js'
import { runsAsDesired } from '../../model/tasks/task-predicates.js'
import { mayHaveData } from '../../model/volumes/data-check.js'
import { runsDatabaseServer } from '../../model/volumes/database-directories.js'
import { slotKey } from '../../store/index-keys.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import type { LoopFactory } from '../loop/loop.js'
import { listDatabaseVolumes, setNeeded } from './anonymous-databases.js'
import { findLastOwner } from './anonymous.js'

const backoff = { firstMs: 500, maxMs: 30_000 }
/** A server writes its first files soon after its start, so the interval grows with the time that the task has run. */
const interval = { firstMs: 3000, minMs: 1000, maxMs: 300_000, fractionOfRun: 1 / 8 }

/** Maintains `Task.data.unneededVolumes` for the anonymous volumes at a database's directory that are empty. */
export function createAnonymousDatabaseLoop(inspect: InspectData): LoopFactory {
  return ({ env, store, newQueue, readEach }) => {
    const { view } = store
    const tasks = newQueue(backoff)
    /** When the loop first saw each task's volumes (monotonic time), by task ID. */
    const seenAtMs = new Map<string, number>()

    function listVolumes(task: Task) {
      if (task.status.container?.volumes === undefined || runsDatabaseServer(task.spec.ContainerSpec))
        return []
      const service = view.services.get(task.serviceId)
      return service === undefined ? [] : listDatabaseVolumes(view, service, task)
    }

    function track(task: Task): void {
      if (seenAtMs.has(task.id) || listVolumes(task).length === 0) return
      seenAtMs.set(task.id, env.monotonicMs())
      tasks.addAfter(task.id, interval.firstMs)
    }

    async function check(id: string): Promise<void> {
      const task = view.tasks.get(id)
      const node = view.nodes.get(task?.nodeId)
      if (task === undefined || node === undefined) return
      const isRunning = runsAsDesired(task)
      if (!isRunning && findLastOwner(view.tasks.by('slot', slotKey(task))) !== task) return
      const runMs = env.monotonicMs() - (seenAtMs.get(id) ?? 0)
      const delayMs = Math.min(interval.maxMs, Math.max(interval.minMs, runMs * interval.fractionOfRun))
      if (node.status.state !== 'ready') return tasks.addAfter(id, delayMs)

      for (const { name } of listVolumes(task)) {
        const [facts] = (await inspect(node, [{ type: 'volume', source: name }])) ?? []
        if (facts === undefined) throw new SwarmError('Unavailable', 'the node has not answered')
        const hasData = mayHaveData(facts) && facts.isUnwritten !== true
        // A user may have told Skep to forget the volume of an ended task.
        if (isRunning || !hasData) await store.update((tx) => setNeeded(tx, id, name, hasData))
        if (isRunning && !hasData) tasks.addAfter(id, delayMs)
      }
    }

    const trackAll = (all: readonly Task[]) => readEach('tasks', all, (task) => track(task))
    trackAll(view.tasks.unsorted())
    return {
      name: 'anonymous databases',
      onChange({ table, id, before, after }) {
        if (table === 'tasks' && after === undefined) seenAtMs.delete(id)
        else if (table === 'tasks' && after !== undefined) track(after)
        else if (table === 'services' && before?.spec !== after?.spec) trackAll(view.tasks.by('service', id))
        else if (table === 'clusters' && before?.clusterVersion !== after?.clusterVersion)
          trackAll(view.tasks.unsorted())
      },
      tick() {
        tasks.runEach(check)
      },
    }
  }
}
