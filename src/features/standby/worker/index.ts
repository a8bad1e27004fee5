import { SwarmError } from '../../../model/errors.js'
import { fieldGroup } from '../../../model/field-group.js'
import { taskName } from '../../../model/objects.js'
import { hasStandby } from '../../../model/services/standby.js'
import type { AssignedTask } from '../../../model/tasks/assigned-task.js'
import { isDead, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { handle } from '../../../wire/rpc/index.js'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import { EngineApi } from '../../../worker/engine/api.js'
import { execInContainer } from '../../../worker/engine/exec.js'
import { observeMs, standbyCalls, type DatabaseReport } from '../calls.js'
import { callSupervisor, formatOrder, withSupervisor } from './container.js'
import { Observer } from './observer.js'
import { handlePromotion } from './promotion.js'
import { checkCapabilities, checkDatabase } from './preflight.js'

/** The worker's side of `skep.standby`. It decides nothing, and only passes reports and orders on. */
export const standbyOnWorker: NewWorkerPart = (context) => {
  const { env, engine, tasks, stopping } = context
  const api = new EngineApi(engine)
  const observers = new Map<string, Observer>()

  function requireTask(taskId: string) {
    const manager = [...tasks()].find(({ task }) => task.id === taskId)
    if (manager === undefined || isDead(manager) || !hasStandby(manager.task.serviceAnnotations.labels))
      throw new SwarmError('NotFound', `this node runs no database as task ${taskId}`)
    return manager.task
  }

  function getObserver(taskId: string): Observer {
    const known = observers.get(taskId)
    if (known !== undefined) return known
    const observer = new Observer(env, api, taskName(requireTask(taskId)))
    observers.set(taskId, observer)
    const isWanted = () => [...tasks()].some((manager) => manager.task.id === taskId && !isDead(manager))
    void observer.run(isWanted, stopping).then(() => observers.delete(taskId))
    return observer
  }

  /** Returns the task without the label that serves this slot's database. */
  function findPlainPredecessor({ serviceId, slot }: AssignedTask): AssignedTask | undefined {
    return [...tasks()]
      .filter(({ task, status }) => isRunning({ status }) && task.desiredState <= TaskState.Running)
      .map(({ task }) => task)
      .filter((task) => task.serviceId === serviceId && task.slot === slot)
      .find((task) => !hasStandby(task.serviceAnnotations.labels))
  }

  return {
    calls: () => [
      handlePromotion(context),
      handle(standbyCalls.observe, async ({ taskId, revision }, { signal }) => {
        const observer = getObserver(taskId)
        if (revision === observer.revision) await observer.changes.next(env, observeMs, signal)
        return { revision: observer.revision, ...fieldGroup({ report: observer.report }) }
      }),
      handle(standbyCalls.order, async ({ taskId, boot, order }, { signal }) => {
        const Env = [`SKEP_BOOT=${boot}`, `SKEP_ORDER=${formatOrder(order)}`]
        const process = { Cmd: callSupervisor('take_order'), Env }
        const exitCode = await execInContainer(env, api, taskName(requireTask(taskId)), process, { signal })
        if (exitCode !== 0) throw new SwarmError('Unavailable', `task ${taskId} could not store its order`)
        return null
      }),
    ],
    supervisor: {
      supervises: (task) => hasStandby(task.serviceAnnotations.labels),
      async adapt(task, body, image, signal) {
        checkCapabilities(body, image)
        const plain = findPlainPredecessor(task)
        const variables = [...(image?.Env ?? []), ...(body.Env ?? [])]
        if (plain !== undefined) await checkDatabase(env, api, taskName(plain), variables, signal)
        return withSupervisor(task.id, body, image)
      },
      async untilReady(taskId, signal) {
        const observer = getObserver(taskId)
        await observer.changes.until(() => isReady(observer.report), signal)
        signal.throwIfAborted()
      },
    },
  }
}

/** A standby is ready without a server, because it may wait for a primary that an update replaces only after it. */
const isReady = (report: DatabaseReport | undefined) =>
  report?.order?.role === 'standby' || (report?.server === 'primary' && report.files === 'primary')
