import { join } from 'node:path'
import { abortable } from '../../../env/abortable.js'
import { withAnySignal } from '../../../env/any-signal.js'
import { Condition } from '../../../env/condition.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep } from '../../../env/env.js'
import type { AssignedTask } from '../../../model/tasks/assigned-task.js'
import { formatDuration, nanosPerMs } from '../../../model/text/duration.js'
import { wrongState } from '../../../model/errors.js'
import { replicaName } from '../../../model/volumes/local-volumes.js'
import { isDesired, isRunning } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { WorkerContext } from '../../../worker/agent/part.js'
import type { TaskManager } from '../../../worker/agent/task-manager.js'
import type { PauseRequest } from '../calls.js'
import type { Watchdog } from './alarms.js'
import { listContainerIds, listDataUsers, usesData } from './data-users.js'
import type { Freezer } from './freezer.js'

const pollMs = 100
/** The longest wait for tasks that are starting or stopping. */
const maxWaitMs = 120_000
/** The watchdog gives skepd this long to end a pause itself. */
const watchdogDelayMs = 1000
const disturbedText = 'a container was unpaused or stopped during the copy'

/**
 * Pauses the containers that use some data while a backup copies it (`skep.backup.mode=pause`). No fault of a manager,
 * the backup target or skepd leaves them paused: each pause has a time limit, which a separate watchdog process
 * enforces if skepd cannot.
 */
export class Pauses {
  readonly #context: WorkerContext
  readonly #freezer: Freezer
  readonly #watchdog: Watchdog
  /** Has a file for each container that may be paused, in case the watchdog dies with skepd. */
  readonly #directory: string
  readonly #current = new Set<PauseRequest>()
  readonly #ended = new Condition()

  constructor(context: WorkerContext, freezer: Freezer, watchdog: Watchdog) {
    this.#context = context
    this.#freezer = freezer
    this.#watchdog = watchdog
    this.#directory = join(context.swarmDirectory, 'paused')
  }

  /** Ends the pauses of an earlier process. */
  start(): void {
    const { files, log } = this.#context.env
    for (const id of files.list(this.#directory))
      this.#unpause(id).catch((err: unknown) => log.error({ container: id, err }, 'could not end a pause'))
  }

  covers(task: AssignedTask): boolean {
    return [...this.#current].some(({ keys }) => usesData(task, keys))
  }

  /** Resolves when no pause covers the task, or `signal` aborts. A start or a stop would change the files. */
  waitUntilResumed(task: AssignedTask, signal: AbortSignal): Promise<void> {
    return this.#ended.until(() => !this.covers(task), signal)
  }

  /**
   * Runs `work` while no task can change the data. It does not abort `work`.
   * @returns the length of the pause in milliseconds.
   * @throws {SwarmError} FailedPrecondition if the pause could not begin, took too long, or was ended by someone else.
   */
  async during(request: PauseRequest, signal: AbortSignal, work: () => Promise<unknown>): Promise<number> {
    const { env } = this.#context
    // Start the watchdog first, so that its start does not count towards the time limit of the pause.
    await this.#watchdog({})
    const tasks = await this.#claim(request, signal)
    const paused: string[] = []
    const beganAtMs = env.monotonicMs()
    const [outcome] = await Promise.allSettled([
      withDeadline(env, request.maxMs, async (deadline) => {
        for (const id of listContainerIds(tasks)) {
          if (!(await this.#freezer.isActive(id))) continue
          paused.push(id)
          await this.#pause(id, beganAtMs + request.maxMs + watchdogDelayMs)
        }
        await withAnySignal([signal, deadline], (anySignal) => abortable(anySignal, work())).catch(
          (error: unknown) => {
            throw deadline.aborted ? tooLong(request) : error
          },
        )
        // A container that a user had paused may have been unpaused meanwhile.
        for (const id of listContainerIds(tasks).filter((other) => !paused.includes(other)))
          if (await this.#freezer.isActive(id)) throw wrongState(disturbedText)
      }),
    ])
    const werePaused = await Promise.all(paused.map((id) => this.#unpause(id))).finally(() => {
      this.#current.delete(request)
      this.#ended.notify()
    })
    if (outcome.status === 'rejected') throw outcome.reason
    if (werePaused.includes(false)) throw wrongState(disturbedText)
    return Math.round(env.monotonicMs() - beganAtMs)
  }

  /**
   * Waits until none of the data's tasks is starting or stopping, and then blocks these steps. Pausing a starting task
   * would use up its health check's start period.
   */
  async #claim(request: PauseRequest, signal: AbortSignal): Promise<readonly TaskManager[]> {
    const { env, tasks } = this.#context
    const isBusy = ({ task, status }: TaskManager) =>
      status.state === TaskState.Starting || (isRunning({ status }) && !isDesired(task)) || this.covers(task)
    for (const untilMs = env.monotonicMs() + maxWaitMs; ; await sleep(env, pollMs, signal)) {
      const users = listDataUsers(tasks(), request.keys)
      const busy = users.find(isBusy)
      if (busy === undefined) {
        this.#current.add(request)
        return users.filter(isRunning)
      }
      if (env.monotonicMs() > untilMs)
        throw wrongState(`${replicaName(busy.task)} is still starting or stopping, so it cannot pause`)
    }
  }

  async #pause(id: string, atMs: number): Promise<void> {
    const { files } = this.#context.env
    files.makeDirectory(this.#directory)
    await files.write(join(this.#directory, id), '', 0o600)
    await this.#watchdog({ [id]: { action: 'unpause', containerIds: [id], atMs } })
    await this.#freezer.pause(id)
  }

  /** Unpauses a container, and cancels its alarm. If the engine fails, the alarm stays, and the watchdog keeps trying. */
  async #unpause(id: string): Promise<boolean> {
    const wasPaused = await this.#freezer.unpause(id)
    await this.#context.env.files.remove(join(this.#directory, id))
    await this.#watchdog({ [id]: null })
    return wasPaused
  }
}

function tooLong({ maxMs }: PauseRequest): Error {
  return wrongState(
    `the copy needs a longer pause than ${formatDuration(maxMs * nanosPerMs)}: check the target, or raise skep.backup.max-stop`,
  )
}
