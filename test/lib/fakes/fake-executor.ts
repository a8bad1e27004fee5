import { sleep, type Env } from '../../../src/env/env.js'
import {
  TaskError,
  type AssignedTask,
  type Controller,
  type Dependencies,
  type Executor,
  type NetworkPlan,
} from '../../../src/worker/executor/interface.js'
import type { LogMessage, LogOptions } from '../../../src/model/logs/logs.js'
import type { ContainerStatus } from '../../../src/model/objects.js'
import type { NodeDescription } from '../../../src/model/spec/index.js'
import { SimMeter } from '../../../src/worker/executor/sim/executor.js'
import type { FakeLog } from './fake-log.js'

/** The behaviour of a task's fake container, which is selected by image name. */
export interface Behaviour {
  readonly prepareMs?: number
  readonly startMs?: number
  /** Time from the start of the container until it accepts connections. */
  readonly listenMs?: number
  readonly stopMs?: number
  readonly removeMs?: number
  /** Whether the container runs without overlay networks. */
  readonly isIsolated?: boolean
  /** Makes the container exit by itself. */
  readonly exit?: { readonly code: number; readonly afterMs: number }
  /** The number of times that `prepare` fails temporarily before it succeeds. */
  readonly prepareFailures?: number
  readonly prepareError?: string | TaskError
  readonly removeFailures?: number
  readonly log?: readonly { readonly atMs: number; readonly text: string }[]
}

export interface FakeContainer {
  readonly taskId: string
  readonly containerId: string
  readonly nodeId: string
  state: 'created' | 'running' | 'exited'
  exitCode: number
  startedAtMs: number
}

/** An in-memory executor whose containers outlive the agents that use it. */
export class FakeExecutor implements Executor {
  /** IDs of the tasks whose containers have lost an interface. */
  readonly lostInterfaces = new Set<string>()
  /** The IDs of the tasks whose containers are paused. */
  readonly paused = new Set<string>()
  readonly containers = new Map<string, FakeContainer>()
  readonly behaviours = new Map<string, Behaviour>()
  /** The containers' logs, by task ID. */
  readonly logs = new Map<string, FakeLog>()
  /** The calls so far, in order, as `<task ID> <operation>`. */
  readonly calls: string[] = []
  /** Task IDs in the order in which their containers were created. */
  readonly made: string[] = []
  /** The secrets that `prepare` received, by task ID. */
  readonly secretsSeen = new Map<string, string[]>()
  description: NodeDescription = {
    Hostname: 'engine',
    Platform: { Architecture: 'x86_64', OS: 'linux' },
    Resources: { NanoCPUs: 2e9, MemoryBytes: 1e9 },
  }
  readonly env: Env
  readonly meter: SimMeter
  readonly #onRunning = new Set<(taskId: string) => void>()

  /** @param engine an earlier executor whose containers this one takes over, as after a daemon restart. */
  constructor(env: Env, engine?: FakeExecutor) {
    this.env = env
    this.meter = new SimMeter(env)
    if (engine === undefined) return
    this.containers = engine.containers
    this.behaviours = engine.behaviours
    this.logs = engine.logs
    this.made = engine.made
  }

  describe(): Promise<NodeDescription> {
    return Promise.resolve(this.description)
  }

  planNetworks(): Promise<NetworkPlan> {
    return Promise.resolve({})
  }

  releaseNetworks(): Promise<void> {
    return Promise.resolve()
  }

  controller(task: AssignedTask, dependencies: Dependencies): Controller {
    if (task.spec.ContainerSpec === undefined) throw new Error('only containers here')
    return new FakeController(this, task, dependencies)
  }

  async listTaskContainers(nodeId: string) {
    await sleep(this.env, 0)
    return [...this.containers.values()].filter((container) => container.nodeId === nodeId)
  }

  async removeTaskContainer(containerId: string): Promise<void> {
    await sleep(this.env, 0)
    for (const [taskId, container] of this.containers) {
      if (container.containerId === containerId) this.containers.delete(taskId)
    }
  }

  removeFormerTasks(): Promise<number> {
    return Promise.resolve(0)
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  stateOf(taskId: string): FakeContainer['state'] | undefined {
    return this.containers.get(taskId)?.state
  }

  onRunning(listener: (taskId: string) => void): () => void {
    this.#onRunning.add(listener)
    return () => this.#onRunning.delete(listener)
  }

  /** Simulates a user who starts the task's container manually. */
  revive(taskId: string): void {
    const container = this.containers.get(taskId)
    if (container === undefined) throw new Error(`no container of ${taskId}`)
    container.state = 'running'
    for (const listener of this.#onRunning) listener(taskId)
  }

  /** Simulates the task's process exiting by itself. */
  ends(taskId: string, exitCode: number): void {
    const container = this.containers.get(taskId)
    if (container === undefined) throw new Error(`no container of ${taskId}`)
    container.state = 'exited'
    container.exitCode = exitCode
  }

  behaviour(task: AssignedTask): Behaviour {
    return this.behaviours.get(task.spec.ContainerSpec?.Image ?? '') ?? {}
  }
}

class FakeController implements Controller {
  readonly #executor: FakeExecutor
  readonly #env: Env
  readonly #task: AssignedTask
  readonly #dependencies: Dependencies
  #prepareFailures = 0
  #removeFailures = 0

  constructor(executor: FakeExecutor, task: AssignedTask, dependencies: Dependencies) {
    this.#executor = executor
    this.#env = executor.env
    this.#task = task
    this.#dependencies = dependencies
  }

  update(): Promise<void> {
    this.#called('update')
    return Promise.resolve()
  }

  async prepare(signal: AbortSignal): Promise<void> {
    this.#called('prepare')
    const { prepareMs = 0, prepareFailures = 0, prepareError } = this.#executor.behaviour(this.#task)
    await sleep(this.#env, prepareMs, signal)
    if (this.#prepareFailures++ < prepareFailures)
      throw new TaskError('the engine is busy', { temporary: true })
    if (prepareError !== undefined)
      throw typeof prepareError === 'string' ? new TaskError(prepareError) : prepareError
    this.#executor.secretsSeen.set(this.#task.id, this.#secrets())
    if (this.#container !== undefined) return
    this.#executor.made.push(this.#task.id)
    this.#executor.containers.set(this.#task.id, {
      taskId: this.#task.id,
      containerId: `container-of-${this.#task.id}`,
      nodeId: this.#task.nodeId ?? '',
      state: 'created',
      exitCode: 0,
      startedAtMs: 0,
    })
  }

  async start(signal: AbortSignal): Promise<void> {
    this.#called('start')
    const container = this.#mustFind()
    if (container.state !== 'created') return
    await sleep(this.#env, this.#executor.behaviour(this.#task).startMs ?? 0, signal)
    container.state = 'running'
    container.startedAtMs = this.#env.monotonicMs()
  }

  async listening(signal: AbortSignal): Promise<void> {
    const { listenMs = 0 } = this.#executor.behaviour(this.#task)
    if (listenMs > 0) await sleep(this.#env, listenMs, signal)
  }

  hasLostInterface(): boolean {
    return this.#executor.lostInterfaces.has(this.#task.id)
  }

  isIsolated(): boolean {
    return this.#executor.behaviour(this.#task).isIsolated === true
  }

  async wait(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    this.#called('wait')
    for (;;) {
      const container = this.#mustFind()
      const { exit } = this.#executor.behaviour(this.#task)
      const ranMs = this.#env.monotonicMs() - container.startedAtMs
      if (container.state === 'running' && exit !== undefined && ranMs >= exit.afterMs) {
        container.state = 'exited'
        container.exitCode = exit.code
      }
      if (container.state === 'exited') {
        if (container.exitCode === 0) return
        throw new TaskError(`task: non-zero exit (${container.exitCode})`, { exitCode: container.exitCode })
      }
      onPause?.(this.#executor.paused.has(this.#task.id))
      await sleep(this.#env, exit === undefined ? 1000 : Math.max(1, exit.afterMs - ranMs), signal)
    }
  }

  async shutdown(signal: AbortSignal): Promise<void> {
    this.#called('shutdown')
    const container = this.#container
    if (container?.state !== 'running') return
    await sleep(this.#env, this.#executor.behaviour(this.#task).stopMs ?? 0, signal)
    container.state = 'exited'
    container.exitCode = 143
  }

  async remove(signal: AbortSignal): Promise<void> {
    this.#called('remove')
    await sleep(this.#env, this.#executor.behaviour(this.#task).removeMs ?? 0, signal)
    if (this.#removeFailures++ < (this.#executor.behaviour(this.#task).removeFailures ?? 0))
      throw new TaskError('the engine is busy', { temporary: true })
    this.#executor.containers.delete(this.#task.id)
  }

  containerStatus(): Promise<ContainerStatus | undefined> {
    const container = this.#container
    if (container === undefined) return Promise.resolve(undefined)
    const { containerId, state, exitCode } = container
    return Promise.resolve({ containerId, pid: state === 'running' ? 7 : 0, exitCode })
  }

  portStatus() {
    return Promise.resolve([])
  }

  async *logs(
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LogMessage[], void, undefined> {
    const log = this.#executor.logs.get(this.#task.id)
    if (log !== undefined) {
      yield* log.read(options, signal)
      return
    }
    for (const { atMs, text } of this.#executor.behaviour(this.#task).log ?? []) {
      if (signal.aborted) return
      yield [{ stream: 'stdout', timestampNs: BigInt(atMs) * 1_000_000n, attrs: {}, data: Buffer.from(text) }]
    }
    if (options.follow) await sleep(this.#env, 1e9, signal).catch(() => undefined)
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  get #container(): FakeContainer | undefined {
    return this.#executor.containers.get(this.#task.id)
  }

  #mustFind(): FakeContainer {
    const container = this.#container
    if (container === undefined) throw new TaskError('No such container')
    return container
  }

  #secrets(): string[] {
    return (this.#task.spec.ContainerSpec?.Secrets ?? []).map(
      ({ SecretID: id = '' }) => this.#dependencies.secret(id)?.data.toString() ?? 'missing',
    )
  }

  #called(what: string): void {
    this.#executor.calls.push(`${this.#task.id} ${what}`)
  }
}
