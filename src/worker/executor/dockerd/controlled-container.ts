// The state that the phases of a task's container share. A sandbox is a container's network namespace.
import type { ContainerInspect, ImageInspect } from '../../../client/responses.js'
import { sleep, type Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { taskName } from '../../../model/objects.js'
import { taskIdLabel } from '../container-config.js'
import { TaskError, type AssignedTask, type Dependencies, type ProxyLink } from '../interface.js'
import { DestroyedError } from '../task-errors.js'
import type { SocketMounts } from '../socket-mounts/index.js'
import type { EngineApi } from '../../engine/api.js'
import type { DataPath } from '../../dataplane/interface.js'
import type { Attacher } from './attacher.js'
import type { ContainerEvents } from './container-events.js'
import { hasEnded } from './container-states.js'
import { ContainerWatch } from './container-watch.js'
import { isNotFound, isUnavailable } from './engine-errors.js'
import type { FileStore } from './file-store.js'
import type { HealthRunner } from './health-runner.js'
import type { ImageCache } from './image-cache.js'
import type { Images } from './images.js'
import type { HostLife } from './interruptions.js'
import type { LogLimits } from './log-limits.js'
import { joinsOwnerNetwork } from '../../../model/services/sidecars.js'
import { NetworkOwner } from './network-owner.js'
import type { Owner } from './owner.js'

/** The services that all controllers of one executor share. */
export interface ControllerHost {
  readonly env: Env
  readonly api: EngineApi
  readonly events: ContainerEvents
  readonly health: HealthRunner
  readonly files: FileStore
  readonly images: Images
  readonly cache: Pick<ImageCache, 'noteUse' | 'inspect'>
  readonly life: HostLife
  readonly logLimits: LogLimits
  readonly networks: Attacher
  readonly dataPath: Pick<DataPath, 'servesSite'> | undefined
  readonly owner: Owner
  readonly socketMounts: SocketMounts | undefined
}

const hookExitLagMs = 500

/** The container of one task: how to find it, and what the last step has learned about it. */
export class ControlledContainer {
  readonly host: ControllerHost
  readonly dependencies: Dependencies
  readonly watch: ContainerWatch
  /** Set if the task is a sidecar. */
  readonly networkOwner: NetworkOwner | undefined
  /** Set if the task runs an HTTP proxy. */
  readonly proxy: ProxyLink | undefined
  task: AssignedTask
  /** The container's state after the last life cycle step. Cached to save an inspect call for each status report. */
  outcome: ContainerInspect | undefined
  /** The container's ID, from its creation by this controller until the first attempt to start or stop it. */
  unstartedId: string | undefined
  /** Whether the container was seen healthy, or with an open port. */
  hasServed = false

  constructor(host: ControllerHost, task: AssignedTask, dependencies: Dependencies) {
    this.host = host
    this.watch = new ContainerWatch(host, (signal) => this.mustInspect(signal))
    this.task = task
    this.dependencies = dependencies
    const ownerId = task.assignment?.networkOwnerId
    this.networkOwner =
      ownerId === undefined ? undefined : new NetworkOwner(host, ownerId, task.serviceAnnotations.labels)
    this.proxy = dependencies.linkProxy?.({
      api: host.api,
      taskDirectory: () => host.files.createDirectory(task.id),
      endpoints: () => host.networks.endpoints(task.id),
    })
  }

  /** Inspects the task's container, if it exists. Falls back to the task label, in case a user renamed it. */
  async inspect(signal?: AbortSignal): Promise<ContainerInspect | undefined> {
    const named = await this.inspectNamed(signal)
    if (named !== undefined) return named
    const [renamed] = await this.host.api.listContainers({ label: [`${taskIdLabel}=${this.task.id}`] })
    return renamed === undefined ? undefined : this.inspectNamed(signal, renamed.Id)
  }

  async inspectNamed(
    signal?: AbortSignal,
    name = taskName(this.task),
  ): Promise<ContainerInspect | undefined> {
    try {
      const container = await this.host.api.inspectContainer(name, signal)
      if (container.Config.Labels?.[taskIdLabel] !== this.task.id) return undefined
      return this.host.health.judge(container)
    } catch (error) {
      if (isNotFound(error)) return undefined
      throw error
    }
  }

  async mustInspect(signal: AbortSignal): Promise<ContainerInspect> {
    const container = await this.inspect(signal)
    if (container === undefined) throw new DestroyedError()
    return container
  }

  /** Whether a hook has failed only because its container has ended. The engine may report the hook's end first. */
  async endsWithHook(signal: AbortSignal): Promise<boolean> {
    await sleep(this.host.env, hookExitLagMs, signal)
    const container = await engineStep(signal, () => this.inspect(signal))
    return container === undefined || hasEnded(container)
  }

  /**
   * Returns the path of the network namespace. Podman reports no `SandboxKey` for a namespace that skepd has created.
   */
  getSandboxPath({ NetworkSettings }: ContainerInspect): string {
    const { id, assignment, serviceAnnotations } = this.task
    const ownerId = joinsOwnerNetwork(serviceAnnotations.labels) ? assignment?.networkOwnerId : undefined
    return this.host.networks.endpoints(ownerId ?? id)[0]?.sandbox ?? NetworkSettings.SandboxKey ?? ''
  }

  namesNoPort(): boolean {
    return this.outcome !== undefined && !exposesPorts(this.outcome)
  }

  isIsolated(): boolean {
    return this.host.networks.isIsolated(this.task)
  }
}

/** Runs a step, and turns any engine error into a `TaskError`. */
export async function engineStep<T>(signal: AbortSignal, step: () => Promise<T>): Promise<T> {
  try {
    return await step()
  } catch (error) {
    if (signal.aborted || error instanceof TaskError) throw error
    throw new TaskError(errorText(error), { cause: error, temporary: isUnavailable(error) })
  }
}

export const exposesPorts = ({ Config }: ContainerInspect | ImageInspect): boolean =>
  Object.keys(Config?.ExposedPorts ?? {}).length > 0
