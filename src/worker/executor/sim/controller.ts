import { awaitsVolumes } from '../../../model/tasks/assigned-task.js'
import type { SimContainer } from '../../engine/sim/container.js'
import { simLogs } from '../../engine/sim/logs.js'
import type { SimWorld } from '../../engine/sim/world.js'
import { errorText } from '../../../model/errors.js'
import { usesLocalImage } from '../../../model/images/local-images.js'
import { anonymousVolumesAmong, getMountTarget } from '../../../model/volumes/local-volumes.js'
import { stopTimeoutSeconds } from '../../../model/tasks/task-predicates.js'
import type { LogMessage, LogOptions } from '../../../model/logs/logs.js'
import { taskName, type ContainerStatus } from '../../../model/objects.js'
import { defaultSimBehaviour, parseSimLabels } from '../../engine/sim-labels.js'
import type { PortConfig } from '../../../model/spec/index.js'
import { abortable } from '../../../env/abortable.js'
import { awaitImageTransfer } from '../await-transfer.js'
import {
  buildContainerConfig,
  requireContainerSpec,
  getEngineImage,
  taskIdLabel,
  withAcceptedVolumes,
} from '../container-config.js'
import type { AssignedTask, Controller, Dependencies } from '../interface.js'
import { planFiles } from '../secret-files.js'
import {
  asTaskError,
  exitError,
  notHealthyYet,
  startError,
  DestroyedError,
  unhealthyError,
  noSuchImage,
} from '../task-errors.js'
import { joinNetworks, leaveNetworks } from './networks.js'

/** Controls the life cycle of one task's simulated container. */
export class SimController implements Controller {
  readonly #world: SimWorld
  readonly #dependencies: Dependencies
  #task: AssignedTask
  #container: SimContainer | undefined
  /** True once `start` has reported an unhealthy container that may still finish its start. */
  #awaitsRecovery = false

  constructor(world: SimWorld, task: AssignedTask, dependencies: Dependencies) {
    this.#world = world
    this.#task = task
    this.#dependencies = dependencies
  }

  update(task: AssignedTask): Promise<void> {
    this.#task = task
    return Promise.resolve()
  }

  async prepare(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    if (this.#find() !== undefined) return
    const task = acceptAllVolumes(this.#task)
    const spec = requireContainerSpec(task)
    const image = getEngineImage(task)
    // Called only for its errors: a missing secret or a bad template must fail the task, as with a real engine.
    planFiles(task, this.#dependencies)
    const { pull } = { ...defaultSimBehaviour, ...asTaskError(() => parseSimLabels(spec.Labels ?? {})) }
    if (pull === 'fail') throw noSuchImage(image)
    const { env, images } = this.#world
    if (usesLocalImage(task.serviceAnnotations.labels))
      await awaitImageTransfer(env, () => images.find(image) !== undefined, signal)
    else await images.pull(image, pull, signal)
    signal.throwIfAborted()
    if (this.#find() !== undefined || awaitsVolumes(task) || this.#dependencies.isPreflight) return
    const network = asTaskError(() => joinNetworks(this.#world, task))
    const create = () => buildContainerConfig(task, this.#dependencies, [], network)
    // The simulated engine rebuilds the container's config at each inspection. With cluster volumes, build it only
    // once, because they have a path only while they are mounted.
    const fixed = task.assignment?.volumes === undefined ? undefined : asTaskError(create)
    const body = () => fixed ?? create()
    this.#container = asTaskError(() => this.#world.create(taskName(task), body))
  }

  async start(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const container = this.#mustFind()
    if (container.state === 'created') {
      try {
        await abortable(signal, container.start())
      } catch (error) {
        if (signal.aborted) throw error
        throw startError(errorText(error), { cause: error })
      }
    }
    if (!container.spec.hasHealthcheck) return
    await this.#until(
      container,
      signal,
      () =>
        container.state !== 'running' ||
        container.health === 'healthy' ||
        (container.health === 'unhealthy' && !this.#awaitsRecovery),
    )
    if (container.state === 'running' && container.health === 'healthy') return
    if (container.state === 'running' && this.#task.origin?.fromCompose) {
      this.#awaitsRecovery = true
      throw notHealthyYet()
    }
    await this.#reportEnd(container, signal)
  }

  async wait(signal: AbortSignal): Promise<void> {
    signal.throwIfAborted()
    const container = this.#mustFind()
    await this.#until(
      container,
      signal,
      () => container.state !== 'running' || container.health === 'unhealthy',
    )
    await this.#reportEnd(container, signal)
  }

  async waitWhileStopped(signal: AbortSignal): Promise<void> {
    const container = this.#find()
    if (container !== undefined) await this.#until(container, signal, () => container.state !== 'exited')
  }

  /** Stops the container if it is unhealthy, then checks how it exited. @throws {TaskError} if it failed. */
  async #reportEnd(container: SimContainer, signal: AbortSignal): Promise<void> {
    const unhealthy = container.state === 'running' && container.health === 'unhealthy'
    if (unhealthy) await this.shutdown(signal)
    if (container.state === 'removed') throw new DestroyedError()
    const error = unhealthy ? unhealthyError(container.exitCode) : exitError(container.exitCode)
    if (error !== undefined) throw error
  }

  async shutdown(signal: AbortSignal): Promise<void> {
    const container = this.#find()
    if (container === undefined || container.state === 'removed') return
    await abortable(signal, container.stop(stopTimeoutSeconds(this.#task)))
    leaveNetworks(this.#world, container.spec.networks)
  }

  async remove(signal: AbortSignal, keepsVolumes = false): Promise<void> {
    await this.shutdown(signal)
    const container = this.#find()
    if (container === undefined) return
    this.#world.remove(container, { force: true, volumes: !keepsVolumes })
    leaveNetworks(this.#world, container.spec.networks)
  }

  containerStatus(): Promise<ContainerStatus | undefined> {
    const container = this.#find()
    if (container === undefined) return Promise.resolve(undefined)
    const { id: containerId, pid, exitCode, state, spec } = container
    const startedAtMs = state === 'running' ? container.startedAtMs : undefined
    const mounts = (requireContainerSpec(acceptAllVolumes(this.#task)).Mounts ?? [])
      .filter(({ Type }) => Type === 'volume')
      .map((mount, at) => ({ Name: spec.volumes[at] ?? '', Destination: getMountTarget(mount) }))
    const volumes = state === 'created' ? [] : anonymousVolumesAmong(mounts)
    return Promise.resolve({
      containerId,
      pid,
      exitCode,
      ...(startedAtMs !== undefined && { startedAtMs }),
      ...(volumes.length > 0 && { volumes }),
    })
  }

  portStatus(): Promise<readonly PortConfig[]> {
    const ports = this.#find()?.publishedPorts ?? []
    return Promise.resolve(
      ports.map(({ target, protocol, published }) => ({
        Protocol: protocol,
        TargetPort: target,
        PublishedPort: published,
        PublishMode: 'host',
      })),
    )
  }

  async *logs(
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LogMessage[], void, undefined> {
    const container = this.#find()
    if (container === undefined) return
    if (options.follow) await container.change.until(() => container.state !== 'created', signal)
    yield* simLogs(this.#world.env, container, options, signal)
  }

  close(): Promise<void> {
    return Promise.resolve()
  }

  /** Finds the task's container, even if an earlier run of the daemon created it. */
  #find(): SimContainer | undefined {
    if (this.#container !== undefined)
      return this.#container.state === 'removed' ? undefined : this.#container
    const found = this.#world.find(taskName(this.#task))
    if (found?.spec.labels[taskIdLabel] === this.#task.id) this.#container = found
    return this.#container
  }

  #mustFind(): SimContainer {
    const container = this.#find()
    if (container === undefined) throw new DestroyedError()
    return container
  }

  async #until(container: SimContainer, signal: AbortSignal, done: () => boolean): Promise<void> {
    await container.change.until(done, signal)
    signal.throwIfAborted()
  }
}

/** A simulated image has no files. */
const acceptAllVolumes = (task: AssignedTask) => withAcceptedVolumes(task, task.assignment?.offered ?? [])
