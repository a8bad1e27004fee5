import { isDeepStrictEqual } from 'node:util'
import { inTime } from '../../env/deadline.js'
import { parseStoredConstraints, nodeMatches } from '../../model/placement/constraint.js'
import { mayHaveData, toMarker } from '../../model/volumes/data-check.js'
import { hasLocalMounts, isCurrent, volumeKey, type VolumeName } from '../../model/volumes/local-volumes.js'
import type { Task } from '../../model/objects.js'
import { awaitsScheduling } from '../../model/tasks/task-predicates.js'
import { listCopies, ensureCopy, isOnHost, isUnknown } from './copies.js'
import type { LoopFactory } from '../loop/loop.js'
import type { Tx, View } from '../../store/store.js'
import type { InspectData } from '../../wire/calls/inspect-data.js'
import { findDataLocations } from './locations.js'
import { askNodes, summarizeSearch, type SearchResponse, type Question } from './search.js'

/** How often the leader asks again while a node is silent, or while several nodes have a copy. */
const repeatMs = 5000
const silentTimeoutMs = 1000
/** The keys of the loop's queue: search for the tasks without an answer, or also for those that have one. */
const [newTasks, allTasks] = ['new', 'all']

/**
 * Asks the nodes for the volumes and paths of pending tasks that the store knows nothing about. It records the copies
 * that it finds, and then marks the tasks as searched (`Task.data.unsearchedNodes`). The scheduler waits for that mark.
 */
export function dataSearchLoop(inspect: InspectData): LoopFactory {
  return ({ env, store, newQueue, readEach }) => {
    const queue = newQueue()
    /** The IDs of the pending tasks that have local mounts. */
    const pending = new Set<string>()
    /** The IDs of the nodes that did not answer their last question. */
    const silentNodes = new Set<string>()

    /** Queries a node. One that did not answer last time gets a short timeout, so that it does not delay other searches. */
    function ask(...[node, volumes]: Parameters<InspectData>): ReturnType<InspectData> {
      const response = inspect(node, volumes).then((facts) => {
        if (facts === undefined) silentNodes.add(node.id)
        else silentNodes.delete(node.id)
        return facts
      })
      return silentNodes.has(node.id) ? inTime(env, silentTimeoutMs, response) : response
    }

    function note(id: string, task: Task | undefined): void {
      if (task !== undefined && awaitsScheduling(task) && hasLocalMounts(task)) {
        pending.add(id)
        if (task.data?.unsearchedNodes === undefined) queue.add(newTasks)
      } else pending.delete(id)
    }

    queue.add(allTasks)
    readEach('tasks', store.view.tasks.unsorted(), (task) => note(task.id, task))
    return {
      name: 'data search',
      onChange({ table, id, before, after }) {
        if (table === 'tasks') note(id, after)
        else if (table === 'nodes' && before?.status.state !== after?.status.state) {
          silentNodes.delete(id)
          if (pending.size > 0) queue.add(allTasks)
        } else if (pending.size > 0 && ['services', 'localVolumes', 'clusters'].includes(table))
          queue.add(newTasks)
      },
      async tick(work) {
        const { view } = store
        const { errors } = queue
        // Any other key is a task or a volume whose backoff has ended.
        const repeats = queue.take().some((key) => key !== newTasks)
        const searches = new Map(
          [...pending]
            .flatMap((id) => view.tasks.get(id) ?? [])
            .filter(({ data }) => repeats || data?.unsearchedNodes === undefined)
            .map((task) => [task.id, errors.tryKey(task.id, () => planQuestions(view, task)) ?? []] as const)
            .filter(([, questions]) => questions.length > 0),
        )
        if (searches.size === 0) return
        const questions = [...searches.values()].flat()
        const responses = await askNodes((node, volumes) => ask(node, volumes), questions)
        if (!work.canContinue) return
        const volumes = new Map(questions.map(({ volume }) => [volumeKey(volume), volume]))
        const findings = new Map<string, ReturnType<typeof summarizeSearch>>()
        const record = (tx: Tx, key: string) => {
          const volume = volumes.get(key)
          if (volume === undefined) return 0
          const finding = summarizeSearch(view, volume, responses.get(key) ?? [])
          if (finding.withData.length > 1 || finding.unsearched.length > 0) queue.addAfter(allTasks, repeatMs)
          const changes = recordResponses(tx, volume, responses.get(key) ?? [])
          findings.set(key, finding)
          return changes
        }
        await work.updateEach(queue, record, new Set(volumes.keys()))
        // The records must be committed first, or the scheduler could place a task without them.
        await work.end()
        const isRecorded = (key: string) => findings.has(key) && !errors.isBackingOff(key)
        const markSearched = (tx: Tx, id: string) => {
          const asked = searches.get(id) ?? []
          if (!asked.every(({ volume }) => isRecorded(volumeKey(volume)))) return 1
          const silent = asked.flatMap(({ volume, nodes }) =>
            (findings.get(volumeKey(volume))?.unsearched ?? []).filter((node) => nodes.includes(node)),
          )
          const unsearchedNodes = [...new Set(silent.map((node) => node.id))]
          const task = tx.tasks.get(id)
          if (task !== undefined && !isDeepStrictEqual(task.data?.unsearchedNodes, unsearchedNodes))
            tx.update('tasks', id, { data: { unsearchedNodes } })
          return 1
        }
        await work.updateEach(queue, markSearched, new Set(searches.keys()))
      },
    }
  }
}

/** Asks only the nodes that meet the task's constraints. Another node could otherwise claim any volume. */
function planQuestions(view: View, task: Task): readonly Question[] {
  const unknown =
    task.nodeId === undefined ? findDataLocations(view, task).filter((location) => location.isUnknown) : []
  if (unknown.length === 0) return []
  const constraints = parseStoredConstraints(task.spec.Placement)
  const nodes = view.nodes.list().filter((node) => node.witness !== true && nodeMatches(constraints, node))
  return unknown.map(({ volume }) => ({ volume, nodes }))
}

/** Updates the records of found copies from the nodes' answers. Returns an upper bound for the number of changes. */
function recordResponses(tx: Tx, volume: VolumeName, responses: readonly SearchResponse[]): number {
  if (!isUnknown(tx, volume) && !listCopies(tx, volume).some(({ formerUsers }) => formerUsers)) return 1
  const { withData } = summarizeSearch(tx, volume, responses)
  const holds = new Set(withData.map(({ node }) => node.id))
  const answered = new Set(responses.flatMap(({ node, facts }) => (facts === undefined ? [] : node.id)))
  for (const { id, nodeId, marker, formerUsers } of listCopies(tx, volume).filter(({ isFound }) => isFound)) {
    const isGone = answered.has(nodeId) || tx.nodes.get(nodeId) === undefined
    if (!isGone || holds.has(nodeId)) continue
    if (formerUsers === undefined) tx.remove('localVolumes', id)
    else if (marker?.hasFiles !== false)
      tx.update('localVolumes', id, { marker: { atMs: 0, hasFiles: false } })
  }
  // A task can start empty where an old copy has lost its files, for example by a prune.
  for (const copy of listCopies(tx, volume).filter((copy) => !isCurrent(copy))) {
    const { facts } =
      responses.find((response) => response.facts !== undefined && isOnHost(tx, copy, response.node)) ?? {}
    if (facts !== undefined && mayHaveData(facts) !== (copy.marker?.hasFiles !== false))
      tx.update('localVolumes', copy.id, {
        marker: { atMs: 0, ...copy.marker, hasFiles: mayHaveData(facts) },
      })
  }
  for (const { node, facts } of withData) {
    const copy = ensureCopy(tx, volume, node.id)
    if (copy.isFound !== true || copy.marker?.hasFiles !== facts.hasFiles)
      tx.update('localVolumes', copy.id, { isFound: true, marker: toMarker(facts) })
  }
  return 1 + listCopies(tx, volume).length
}
