import { isDeepStrictEqual } from 'node:util'
import { fieldGroup } from '../../../model/field-group.js'
import type { PortWait, TaskReport } from '../../../model/objects.js'
import { getPortFault, receivesTraffic } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { HookContext, StepAction, TaskHook } from './hook.js'
import { ListeningWatch } from './listening-watch.js'

/** Reports whether a running container accepts connections, in `portWait` and `mainPort`. */
export class ListeningHook implements TaskHook {
  readonly #context: HookContext
  readonly #watch: ListeningWatch
  #portWait: PortWait | undefined
  #mainPort: number | undefined
  /** True if the container predates this skepd process, and has not been checked since. */
  #isAdopted: boolean

  constructor(context: HookContext, { state, portWait, mainPort }: TaskReport) {
    this.#context = context
    this.#watch = new ListeningWatch(context.env, (result) => this.#noteResult(result))
    this.#portWait = portWait
    this.#mainPort = mainPort
    this.#isAdopted = state >= TaskState.Preparing
  }

  /** A restart of the agent may have interrupted the check. */
  beforeStep(action: StepAction): void {
    if (action !== 'wait') return
    const isUnchecked = this.#isAdopted && receivesTraffic(this.#context.task())
    this.#isAdopted = false
    if (this.#portWait !== undefined || isUnchecked) this.#start()
  }

  beforeState(state: TaskState): void {
    if (state !== TaskState.Running) return
    this.#start()
    const controller = this.#context.existingController()
    if (!this.#watch.isWaiting) {
      this.#mainPort = controller?.mainPort?.() ?? this.#mainPort
      return
    }
    const namesNoPort = controller?.namesNoPort?.() === true
    this.#portWait = { kind: 'starting', ...(namesNoPort && { namesNoPort }) }
  }

  onStatus(): void {
    if (this.#context.status().state > TaskState.Running) this.#watch.stop()
  }

  report(state: TaskState): Partial<TaskReport> {
    if (state !== TaskState.Running) return {}
    return { ...fieldGroup({ portWait: this.#portWait, mainPort: this.#mainPort }) }
  }

  close(): void {
    this.#watch.stop()
  }

  /** Checks again whether a running container accepts connections. If that times out, the status gets a `portWait`. */
  recheck(): void {
    if (this.#context.status().state === TaskState.Running) this.#start()
  }

  /** Ends the check until the next `recheck`. */
  suspend(): void {
    this.#watch.stop()
  }

  /** A container that is on no swarm network gets no connections from other nodes, so it serves right away. */
  #start(): void {
    if (this.#context.isClosed()) return
    const task = this.#context.task()
    const status = this.#context.status()
    const controller = this.#context.existingController()
    const isInNetwork = task.networks.some(({ addresses }) => addresses.length > 0)
    const isFirstStart = task.origin?.fromCompose === true && !status.isHealthy
    if (isInNetwork && controller !== undefined)
      this.#watch.start(controller, getPortFault({ status }), isFirstStart)
    else this.#noteResult(undefined)
  }

  #noteResult(result: PortWait | undefined): void {
    const known = this.#portWait
    const namesPort = known?.kind === 'starting' ? !known.namesNoPort : known?.namesPort
    let portWait = result
    if (result?.kind === 'timed-out' && namesPort && this.#context.task().origin?.fromCompose)
      portWait = { ...result, namesPort }
    if (isDeepStrictEqual(known, portWait)) return
    this.#portWait = portWait
    this.#mainPort = this.#context.existingController()?.mainPort?.() ?? this.#mainPort
    if (this.#context.status().state === TaskState.Running) this.#context.refresh()
  }
}
