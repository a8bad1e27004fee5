import { isDeepStrictEqual } from 'node:util'
import { sleep } from '../../../env/env.js'
import type { LoopFactory } from '../../../manager/loop/loop.js'
import type { ManagerContext } from '../../../manager/part.js'
import { SwarmError } from '../../../model/errors.js'
import { fieldGroup } from '../../../model/field-group.js'
import type { PairSlot, ReplicaNote, StandbyPair, Task } from '../../../model/objects.js'
import { hasStandby } from '../../../model/services/standby.js'
import { parseServiceName } from '../../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../../store/store.js'
import { standbyCalls, type DatabaseReport } from '../calls.js'
import { createPair } from './admit.js'
import { decide, missesPrimary } from './decide.js'
import { findPairService, findPairTask, listPairCopies } from './lookup.js'
import { listSupervisedTasks, readMembers, type ReportOf } from './members.js'
import { planOrder } from './orders.js'
import { adoptOldCopy, retireStandby, writeRoles } from './pairs.js'
import { buildNoteFields, isBetweenTasks, judgeProof } from './proof.js'

const retryMs = 250
/** A container takes a moment to report an order that it has got. */
const resendMs = 1000
const slots = [1, 2] as const

/** One task that the leader observes. */
interface Watch {
  readonly pairId: string
  report?: DatabaseReport | undefined
  /** When the node last answered, or the watch began, in monotonic time. */
  answeredAtMs: number
  sent?: { readonly text: string; readonly atMs: number }
}

/** Control loop for the label `skep.standby`. It observes both replicas, stores each decision, and then sends orders. */
export function createStandbyLoop(manager: Pick<ManagerContext, 'getCallee' | 'readBarrier'>): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view } = store
    /** By service name. */
    const pairs = newQueue()
    /** The running calls, by task ID. */
    const observers = newQueue()
    const orders = newQueue()
    const watches = new Map<string, Watch>()
    /** Since when each pair has missed its primary, in monotonic time. */
    const missedSince = new Map<string, number>()
    const reportOf = (taskId: string | undefined) => watches.get(taskId ?? '')?.report

    async function observe(
      { id: taskId, nodeId = '' }: Task,
      watch: Watch,
      signal: AbortSignal,
    ): Promise<void> {
      let revision: number | undefined
      while (!signal.aborted) {
        const request = { taskId, ...fieldGroup({ revision }) }
        const reply = await manager
          .getCallee(nodeId)
          .call(standbyCalls.observe, request, { signal })
          .catch(ignoreSwarmError)
        revision = reply?.revision
        if (reply !== undefined) watch.answeredAtMs = env.monotonicMs()
        if (!isDeepStrictEqual(reply?.report, watch.report)) pairs.add(watch.pairId)
        watch.report = reply?.report
        // The short pause limits a node that always answers at once.
        await sleep(env, reply === undefined ? retryMs : 10, signal)
      }
    }

    function updateWatches(pairId: string): void {
      const tasks = view.standbyPairs.get(pairId) === undefined ? [] : listSupervisedTasks(view, pairId)
      for (const [taskId, watch] of watches) {
        if (watch.pairId !== pairId || tasks.some(({ id }) => id === taskId)) continue
        for (const queue of [observers, orders]) queue.forget(taskId)
        watches.delete(taskId)
      }
      for (const task of tasks.filter(({ id }) => !observers.isRunning(id))) {
        const watch: Watch = { pairId, answeredAtMs: env.monotonicMs() }
        watches.set(task.id, watch)
        observers.run(task.id, (signal) => observe(task, watch, signal))
      }
    }

    function findOrder(pairId: string, { slot }: Task) {
      const pair = view.standbyPairs.get(pairId)
      if (pair === undefined) return undefined
      return planOrder(
        pair,
        readMembers(view, pair, reportOf),
        slot === pair.primarySlot ? 'primary' : 'standby',
      )
    }

    async function sendOrder(task: Task, watch: Watch, boot: string, signal: AbortSignal): Promise<void> {
      await manager.readBarrier()
      const order = findOrder(watch.pairId, task)
      if (order === undefined) return
      const request = { taskId: task.id, boot, order }
      await manager.getCallee(task.nodeId ?? '').call(standbyCalls.order, request, { signal })
      watch.sent = { text: JSON.stringify([boot, order]), atMs: env.monotonicMs() }
      pairs.add(watch.pairId)
    }

    function sendOrders(pairId: string): void {
      for (const task of slots.flatMap((slot) => findPairTask(view, pairId, slot) ?? [])) {
        const watch = watches.get(task.id)
        const order = findOrder(pairId, task)
        if (watch?.report === undefined || order === undefined) continue
        pairs.addAfter(pairId, retryMs)
        const { boot } = watch.report
        const { text, atMs = 0 } = watch.sent ?? {}
        const isOnItsWay = text === JSON.stringify([boot, order]) && env.monotonicMs() < atMs + resendMs
        if (!isOnItsWay && !orders.isRunning(task.id))
          orders.run(task.id, (signal) => sendOrder(task, watch, boot, signal))
      }
    }

    function measureMissedMs(tx: Tx, pair: StandbyPair): number {
      if (!missesPrimary(pair, readMembers(tx, pair, reportOf))) {
        missedSince.delete(pair.id)
        return 0
      }
      const nowMs = env.monotonicMs()
      // A call to a dead node fails only after its timeout, and that silence counts.
      const watch = watches.get(findPairTask(tx, pair.id, pair.primarySlot)?.id ?? '')
      const sinceMs = missedSince.get(pair.id) ?? watch?.answeredAtMs ?? nowMs
      missedSince.set(pair.id, sinceMs)
      pairs.addAfter(pair.id, retryMs)
      return nowMs - sinceMs
    }

    function advance(tx: Tx, stored: StandbyPair): void {
      const { id } = stored
      const next = decide(stored, readMembers(tx, stored, reportOf), measureMissedMs(tx, stored))
      if (next !== undefined) env.log.info({ service: id, ...next }, 'changing the state of a standby')
      const pair = noteHealth(tx, next === undefined ? stored : tx.update('standbyPairs', id, next), reportOf)
      writeRoles(tx, pair, reportOf)
      adoptOldCopy(tx, pair)
    }

    function reconcile(tx: Tx, name: string): void {
      const service = findPairService(tx, name)
      const pair = tx.standbyPairs.get(name)
      // An automatic rollback adds or removes the label without an admission.
      if (service !== undefined && hasStandby(service.spec.Labels))
        advance(tx, pair ?? createPair(tx, service))
      else if (pair === undefined) missedSince.delete(name)
      else if (service !== undefined) retireStandby(tx, pair)
      else if (slots.every((slot) => listPairCopies(tx, name, slot).length === 0))
        tx.remove('standbyPairs', name)
    }

    const addPair = (name: string) => view.standbyPairs.get(name) !== undefined && pairs.add(name)
    pairs.addAll(view.standbyPairs.unsorted())
    return {
      name: 'standby',
      onChange({ table, id, before, after }) {
        if (table === 'standbyPairs') pairs.add(id)
        if (table === 'services' && after !== undefined && hasStandby(after.spec.Labels))
          pairs.add(after.spec.Name)
        if (view.standbyPairs.size === 0) return
        if (table === 'services') addPair((after ?? before)?.spec.Name ?? '')
        if (table === 'tasks') addPair((after ?? before)?.serviceAnnotations.name ?? '')
        if (table === 'localVolumes')
          for (const replica of [...(before?.users ?? []), ...(after?.users ?? [])])
            addPair(parseServiceName(replica))
        if (table === 'clusters' && before?.clusterVersion !== after?.clusterVersion)
          pairs.addAll(view.standbyPairs.unsorted())
        if (table === 'nodes' && before?.status.state !== after?.status.state)
          pairs.addAll(view.standbyPairs.unsorted())
      },
      async tick(work) {
        for (const taskId of [...observers.take(), ...orders.take()])
          addPair(watches.get(taskId)?.pairId ?? '')
        for (const name of pairs)
          pairs.errors.tryKey(name, () => {
            updateWatches(name)
            sendOrders(name)
          })
        await work.updateInChunks(pairs, 1, reconcile)
      },
    }
  }
}

/** A node that does not answer is an ordinary event here. */
function ignoreSwarmError(error: unknown): undefined {
  if (error instanceof SwarmError) return undefined
  throw error
}

/** Stores what the replicas report, for the status and for planned switches. */
function noteHealth(tx: Tx, pair: StandbyPair, reportOf: ReportOf): StandbyPair {
  const members = readMembers(tx, pair, reportOf)
  // A stop ends the heartbeats, so the proof from before it decides whether the standby takes over.
  const proof = isBetweenTasks(members.primary) ? pair.proof : judgeProof(members)
  const notes = slots.flatMap((slot) => buildNote(tx, pair, slot, reportOf))
  if (proof === pair.proof && isDeepStrictEqual(notes, pair.notes ?? [])) return pair
  return tx.update('standbyPairs', pair.id, { proof, notes })
}

function buildNote(view: View, pair: StandbyPair, slot: PairSlot, reportOf: ReportOf): ReplicaNote[] {
  const hasData = listPairCopies(view, pair.id, slot).length > 0
  const known = hasData ? pair.notes?.find((note) => note.slot === slot) : undefined
  const fields = buildNoteFields(reportOf(findPairTask(view, pair.id, slot)?.id), known)
  return fields === undefined ? [] : [{ slot, ...fields }]
}
