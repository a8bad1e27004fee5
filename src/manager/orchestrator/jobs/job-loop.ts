import { isLostNode } from '../../../model/nodes/node-absence.js'
import type { Node, Service, Task } from '../../../model/objects.js'
import { getFallbackRelease, runsNoTasks } from '../../../model/services/releases.js'
import { isJob, getServiceMode } from '../../../model/services/service-mode.js'
import { hasFailed, isDead, isDesired } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { LoopFactory } from '../../loop/loop.js'
import type { Tx } from '../../../store/store.js'
import { isInvalidNode, mayChangeEligibility, type NodeOf } from '../node.js'
import { historyLimit, getHistoryLimit } from '../reaper/plan.js'
import { judgeTask } from '../update/verdict.js'
import { TaskWriter } from '../write.js'
import { finishRun, followSchedule } from './cron.js'
import { planJob, type JobSlot } from './plan.js'

/** The control loop that runs jobs to completion. Each pass reconciles only the jobs affected by recent changes. */
export const jobLoop: LoopFactory = ({ env, store, newQueue, readEach }) => {
  const jobs = new Set<string>()
  const globalJobs = new Set<string>()
  const dirty = newQueue()
  /** When this manager became the leader, as measured by `ClusterClock`. */
  const leadsSinceMs = store.clock.nowMs()

  function noteService(before: Service | undefined, after: Service | undefined): void {
    if (after === undefined) {
      if (before === undefined) return
      jobs.delete(before.id)
      globalJobs.delete(before.id)
      dirty.forget(before.id)
      return
    }
    if (!isJob(after.spec)) return
    jobs.add(after.id)
    if (getServiceMode(after.spec) === 'global-job') globalJobs.add(after.id)
    const fields = ['spec', 'jobStatus', 'cron', 'waitsFor', 'isStopped', 'isComplete'] as const
    if (fields.some((field) => before?.[field] !== after[field])) dirty.add(after.id)
  }

  function noteTask(before: Task | undefined, after: Task | undefined): void {
    const serviceId = (after ?? before)?.serviceId
    if (serviceId === undefined || !jobs.has(serviceId)) return
    const ended = after !== undefined && isDead(after) && before !== undefined && !isDead(before)
    const gone = after === undefined && before !== undefined && isDesired(before)
    const stopped = after !== undefined && before !== undefined && isDesired(before) && !isDesired(after)
    const waits = before === undefined && after?.desiredState === TaskState.Ready
    const lost = after?.nodeId !== undefined && after.nodeId !== before?.nodeId && isInvalid(after)
    const retried = after?.requested?.retry === true && before?.requested?.retry !== true
    if (ended || gone || stopped || waits || lost || retried) dirty.add(serviceId)
  }

  function noteNode(id: string, before: Node | undefined, after: Node | undefined): void {
    const ready = before?.status.state !== after?.status.state && after?.status.state === 'ready'
    if (ready || mayChangeEligibility(before, after)) {
      for (const job of globalJobs) dirty.add(job)
    }
    const wasInvalid = before !== undefined && isInvalidNode(before)
    if (isInvalidNode(after) === wasInvalid && isLostNode(after) === isLostNode(before)) return
    for (const { serviceId } of store.view.tasks.by('node', id)) {
      if (serviceId !== undefined && jobs.has(serviceId)) dirty.add(serviceId)
    }
  }

  function isInvalid({ nodeId }: Task): boolean {
    return isInvalidNode(store.view.nodes.get(nodeId))
  }

  /** Reconciles one job. @returns a rough measure of the effort: the number of store objects read and written. */
  function reconcile(tx: Tx, id: string): number {
    dirty.forget(id)
    const service = tx.services.get(id)
    // The service loop ends the tasks of removed and stopped jobs.
    if (service === undefined || runsNoTasks(service)) return 0
    for (const task of tx.tasks.by('service', id)) {
      if (!hasFailed(task) || !isDesired(task) || task.verdict !== undefined) continue
      const verdict = judgeTask(tx, service, task)
      if (verdict !== undefined) tx.update('tasks', task.id, { verdict })
    }
    const tasks = tx.tasks.by('service', id)
    const getNode: NodeOf = (nodeId) => tx.nodes.get(nodeId)
    const nodes = globalJobs.has(id) ? tx.nodes.list() : []
    const view = {
      service,
      tasks,
      nodes,
      nodeOf: getNode,
      nowMs: tx.clusterMs,
      historyLimit: getHistoryLimit(service, historyLimit(tx)),
    }
    const plan = planJob(view)
    const keepsGood = service.cron !== undefined && service.waitsFor !== undefined
    if (service.good !== undefined && !keepsGood) tx.update('services', id, { good: undefined })
    const release = (keepsGood && getFallbackRelease(service)) || service
    const write = new TaskWriter(env, tx)
    const writeSlot = ({ slotId, promote, shutdown = [], create }: JobSlot) => {
      if (promote !== undefined) write.raise([promote.id], TaskState.Complete)
      for (const task of shutdown) write.raise([task.id], TaskState.Shutdown)
      if (create !== undefined) write.create(service, slotId, { ...create, release })
    }
    const steps = [
      ...plan.removeTaskIds.map((taskId) => () => write.raise([taskId], TaskState.Remove)),
      ...plan.forgetTaskIds.map((taskId) => () => write.remove(taskId)),
      ...plan.slots.map((slot) => () => writeSlot(slot)),
    ]
    for (const step of steps) {
      if (write.isFull) {
        dirty.add(id)
        break
      }
      step()
    }
    if (plan.isFinished) finishRun(tx, view)
    const scheduleAtMs = followSchedule(tx, tx.services.get(id) ?? service, leadsSinceMs, env.log)
    const dueMs = plan.slots.reduce((ms, { recheckAtMs = ms }) => Math.min(ms, recheckAtMs), scheduleAtMs)
    dirty.addAfter(id, dueMs - tx.clusterMs)
    return tasks.length + nodes.length + write.changes
  }

  readEach('services', store.view.services.list(), (service) => noteService(undefined, service))
  return {
    name: 'job orchestrator',
    onChange({ table, id, before, after }) {
      if (table === 'services') noteService(before, after)
      else if (table === 'tasks') noteTask(before, after)
      else if (table === 'nodes') noteNode(id, before, after)
    },
    async tick(work) {
      while (work.canContinue && dirty.size > 0) {
        await work.updateEach(dirty, (tx, id) => reconcile(tx, id))
      }
    },
  }
}
