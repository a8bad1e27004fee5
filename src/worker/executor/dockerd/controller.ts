import { awaitsVolumes } from '../../../model/tasks/assigned-task.js'
import { mayComplete } from '../../../model/stacks/compose-service.js'
import type { ContainerInspect, ImageInspect } from '../../../client/responses.js'
import type { ContainerCreateBody, EngineMount } from '../../engine/types.js'
import { abortable } from '../../../env/abortable.js'
import { anySignal, withAnySignal } from '../../../env/any-signal.js'
import { withDeadline } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { systemFiles } from '../../../env/system-files.js'
import { ownTurn } from '../../../env/turns.js'
import { apiLabel, listDevicePath, usesDiscovery } from '../../../model/services/discovery.js'
import { oneOffLabel } from '../../../model/services/one-off.js'
import { errorText, SwarmError, hasCode } from '../../../model/errors.js'
import { anonymousVolumesAmong } from '../../../model/volumes/local-volumes.js'
import type { LogMessage, LogOptions } from '../../../model/logs/logs.js'
import {
  taskName,
  type AnonymousVolume,
  type ContainerStatus,
  type PortFault,
} from '../../../model/objects.js'
import type { PortConfig } from '../../../model/spec/index.js'
import {
  receivesTraffic,
  isDesired,
  preStopTimeoutSeconds,
  stopTimeoutSeconds,
} from '../../../model/tasks/task-predicates.js'
import {
  buildContainerConfig,
  requireContainerSpec,
  getEngineImage,
  listPortsOfBindings,
  taskIdLabel,
  withAcceptedVolumes,
} from '../container-config.js'
import {
  TaskError,
  type AssignedTask,
  type Controller,
  type Dependencies,
  type FileMount,
  type ProxyLink,
} from '../interface.js'
import { planFiles, type PlannedFile } from '../secret-files.js'
import {
  DestroyedError,
  exitError,
  formatFailingCheck,
  hookError,
  interruptedText,
  formatLastCheck,
  noSuchImage,
  notHealthyYet,
  outOfMemoryError,
  ownerEndedError,
  startError,
  unhealthyError,
} from '../task-errors.js'
import type { SocketMounts } from '../socket-mounts/index.js'
import type { EngineApi } from '../../engine/api.js'
import { execInContainer } from '../../engine/exec.js'
import type { DataPath } from '../../dataplane/interface.js'
import type { Attacher } from './attacher.js'
import type { ContainerEvents } from './container-events.js'
import { hasEnded, hasHealthCheck, isCreated, isHealthStarting, isUnhealthy } from './container-states.js'
import { ContainerWatch } from './container-watch.js'
import { passesEarly, untilFirstCheckMs, type EarlyCheck } from './early-check.js'
import { isNotFound, isUnavailable, isUnreadable } from './engine-errors.js'
import type { FileStore } from './file-store.js'
import type { HealthRunner } from './health-runner.js'
import { HookRunner } from './hooks.js'
import type { ImageCache } from './image-cache.js'
import { acceptOfferedVolumes, removeImageProbe } from './image-files.js'
import type { Images } from './images.js'
import { ranBeforeBoot, wasInterrupted, type HostLife } from './interruptions.js'
import { hasServerSocket, untilListening } from './listening.js'
import type { LogLimits } from './log-limits.js'
import { logQuery, readLog } from './log-reader.js'
import { fileBindTargets } from './mount-points.js'
import { NetworkOwner, removeSidecarContainers } from './network-owner.js'
import { checkMountOptions, withCreatedSources } from './old-engines.js'
import { wasOomKilled } from './oom-kills.js'
import { proxyConnections, stopAfterRequests } from './open-requests.js'
import { ownerLabel, type Owner } from './owner.js'
import { checkPlatform } from './platform.js'
import { forPodman } from './podman.js'
import { listAwaitedPorts, listDialledPorts, isTcp, parsePortNumber } from './port-check.js'
import { untilSiteResponds } from './site-probe.js'
import { checkConfinedVolumes } from './confined-volumes.js'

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

/** How long to wait after a container's exit to see whether `docker restart` starts it again. */
const restartGapMs = 100
const hookExitLagMs = 500
const removalRetryMs = 100
const conflictRetryMs = 100
const conflictAttempts = 50

/**
 * Controls the life cycle of one task's container on Docker or Podman. `Controller` documents the public methods. In
 * comments, the predecessor is the task that this one replaces, and a sandbox is a container's network namespace.
 */
export class DockerController implements Controller {
  readonly #host: ControllerHost
  readonly #dependencies: Dependencies
  readonly #watch: ContainerWatch
  /** Set if the task is a sidecar. */
  readonly #networkOwner: NetworkOwner | undefined
  /** Set if the task runs an HTTP proxy. */
  readonly proxy: ProxyLink | undefined
  readonly #postStart: HookRunner | undefined
  readonly #preStop: HookRunner | undefined
  preStopError: TaskError | undefined
  #proxyVersion: string | undefined
  #mainPort: number | undefined
  #startedAtMs: number | undefined
  /** How much earlier than the engine's first health check Skep's own check passed. See early-check.ts. */
  #passedEarlyMs = 0
  #task: AssignedTask
  /** The container's state after the last life cycle step. Cached to save an inspect call for each status report. */
  #outcome: ContainerInspect | undefined
  /** True once `start` has reported an unhealthy container that may still finish its start. */
  #awaitsRecovery = false
  /**
   * The image's name, if an earlier `prepare` stopped after the pull because the predecessor still held the cluster
   * volumes. The next `prepare` skips the pull, because the service is down by then.
   */
  #image: string | undefined
  /** The container's ID, from its creation by this controller until the first attempt to start or stop it. */
  #unstartedId: string | undefined

  constructor(host: ControllerHost, task: AssignedTask, dependencies: Dependencies) {
    this.#host = host
    this.#watch = new ContainerWatch(host, (signal) => this.#mustInspect(signal))
    this.#task = task
    this.#dependencies = dependencies
    const ownerId = task.assignment?.networkOwnerId
    this.#networkOwner = ownerId === undefined ? undefined : new NetworkOwner(host, ownerId)
    this.#postStart = HookRunner.create(host, task, 'post_start')
    this.#preStop = HookRunner.create(host, task, 'pre_stop')
    this.proxy = dependencies.linkProxy?.({
      api: host.api,
      taskDirectory: () => host.files.createDirectory(task.id),
      endpoints: () => host.networks.endpoints(task.id),
    })
  }

  update(task: AssignedTask): Promise<void> {
    this.#task = task
    return Promise.resolve()
  }

  async prepare(signal: AbortSignal, onProgress?: (message: string) => void): Promise<void> {
    signal.throwIfAborted()
    const task = this.#task
    const { Mounts = [] } = requireContainerSpec(task)
    const image = getEngineImage(task)
    // Validate first, so that an invalid task leaves nothing behind.
    checkMountOptions(Mounts, this.#host.api.engine.apiVersion)
    const files = planFiles(task, this.#dependencies)
    if (!awaitsVolumes(task)) buildContainerConfig(task, this.#dependencies)
    await this.#engineStep(signal, async () => {
      if ((await this.#inspectNamed(signal)) !== undefined) return
      const { images, cache } = this.#host
      const Image = this.#image ?? (await images.obtain(image, task, this.#dependencies, signal, onProgress))
      const details = await cache.inspect(Image, signal)
      checkPlatform(systemFiles, image, details, this.#dependencies.node)
      if (awaitsVolumes(task)) {
        this.#image = Image
        return
      }
      this.#image = undefined

      const accepted = await acceptOfferedVolumes(this.#host.api, task, Image, signal)
      const body = await this.#prepareCreateBody(withAcceptedVolumes(task, accepted), files, Image, signal)
      try {
        const limited = await this.#host.logLimits.apply(body, signal, task.origin?.logLimitBytes)
        const isPodman = this.#host.api.engine.kind === 'podman'
        const json = isPodman ? forPodman(limited) : limited
        this.#unstartedId = await this.#host.api.createContainer(taskName(task), json, signal)
      } catch (error) {
        this.#unstartedId = await this.#recoverFromCreateError(error, image, signal)
      }
    })
  }

  /** Creates the volumes, networks and files that the container needs, and returns the request that creates it. */
  async #prepareCreateBody(
    task: AssignedTask,
    files: readonly PlannedFile[],
    Image: string,
    signal: AbortSignal,
  ): Promise<ContainerCreateBody> {
    const { env, api, networks, socketMounts, owner } = this.#host
    const { isPreflight = false } = this.#dependencies
    if (!isPreflight) await this.#createVolumes(signal)
    // Yield to the event loop. All tasks that waited for one pull get here at once, and each expands its templates.
    await ownTurn(env)
    await checkConfinedVolumes(api, task, buildContainerConfig(task, this.#dependencies), signal)
    const network = await networks.plan(task, signal)
    const fileMounts = await this.#writeFiles(files, Image, signal)

    const config = buildContainerConfig(task, this.#dependencies, fileMounts, network)
    let Mounts = config.HostConfig?.Mounts ?? []
    // A preflight is a dry run of `prepare`, so it must not create volumes or directories.
    if (isPreflight) Mounts = Mounts.filter((mount) => !mayBeNew(mount))
    let body = withCreatedSources(
      { ...config, HostConfig: { ...config.HostConfig, Mounts } },
      api.engine.apiVersion,
    )

    if (this.#networkOwner !== undefined) body = await this.#networkOwner.join(body, signal)
    if (usesDiscovery(task.serviceAnnotations.labels)) body = await this.#mountDiscoverySocket(body, signal)
    else if (socketMounts !== undefined) body = await socketMounts.redirect(body)
    return { ...body, Image, Labels: { ...body.Labels, [ownerLabel]: owner.label } }
  }

  /**
   * For a task with the label `skep.api=discover`: replaces its mounts of the Docker socket with a socket that serves
   * only the read-only discovery API. Refuses other mounts that could expose the full API.
   */
  async #mountDiscoverySocket(
    config: ContainerCreateBody,
    signal: AbortSignal,
  ): Promise<ContainerCreateBody> {
    const { api, socketMounts } = this.#host
    if (socketMounts === undefined)
      throw new TaskError(`${apiLabel}=discover needs a skepd that runs on Linux`)
    const mounts = buildContainerConfig(this.#task, this.#dependencies).HostConfig?.Mounts ?? []
    const listSources = (type: string) =>
      mounts
        .filter(({ Type }) => Type === type)
        .map(({ Source = '' }) => Source)
        .filter((source) => source !== '')
    const volumes: string[] = []
    // Ask the engine for each volume's `device` option, because an existing volume ignores the options in the spec.
    for (const name of listSources('volume')) {
      try {
        const { Driver, Options } = await api.inspectVolume(name, signal)
        if (Driver === 'local') volumes.push(...listDevicePath(Options))
      } catch (error) {
        if (!isNotFound(error)) throw error
      }
    }
    // Leave cluster volumes out of the bind mounts to check. If skepd spawned the engine, their plugins mount them
    // inside skepd's own data root.
    const mounted = (this.#task.assignment?.volumes ?? []).map(({ id }) =>
      this.#dependencies.volumePath?.(id),
    )
    const binds = listSources('bind').filter((path) => !mounted.includes(path))
    return socketMounts.restrict(this.#task.id, config, { binds, volumes })
  }

  async #writeFiles(
    files: readonly PlannedFile[],
    image: string,
    signal: AbortSignal,
  ): Promise<readonly FileMount[]> {
    const { api, files: store } = this.#host
    const mountPoints = files.some(({ isArchive }) => isArchive)
      ? {
          directories: Object.keys((await api.findImage(image, signal))?.Config?.Volumes ?? {}),
          files: await fileBindTargets(this.#task.spec.ContainerSpec?.Mounts ?? []),
        }
      : undefined
    const mounts = await store.write(
      this.#task.id,
      files,
      api.engine.containerRoot ?? { uid: 0, gid: 0 },
      mountPoints,
    )
    return this.proxy === undefined ? mounts : [...mounts, await this.proxy.mount()]
  }

  /** Creates the volumes that have their own driver or labels. The engine creates the others with the container. */
  async #createVolumes(signal: AbortSignal): Promise<void> {
    const { HostConfig } = buildContainerConfig(this.#task, this.#dependencies)
    for (const { Type, Source = '', VolumeOptions: options } of HostConfig?.Mounts ?? []) {
      if (Type !== 'volume' || Source === '' || options === undefined) continue
      const { Labels, DriverConfig: driver } = options
      if (Object.keys(Labels ?? {}).length === 0 && !driver) continue
      await this.#host.api.createVolume(
        {
          Name: Source,
          ...(driver && { Driver: driver.Name ?? '', DriverOpts: driver.Options ?? {} }),
          Labels: Labels ?? {},
        },
        signal,
      )
    }
  }

  /** Returns the container's ID if an earlier call has created it. Otherwise throws `error`, or a clearer one. */
  async #recoverFromCreateError(error: unknown, image: string, signal: AbortSignal): Promise<string> {
    if (!(error instanceof SwarmError)) throw error
    const isConflict = error.code === 'AlreadyExists' || /name .* is already in use/.test(error.message)
    const id = isConflict ? await this.#findCreated(signal) : undefined
    if (id !== undefined) return id
    if (error.code === 'NotFound' && /no such image/i.test(error.message)) {
      throw noSuchImage(image, undefined, error)
    }
    throw this.#host.files.explain(error)
  }

  /**
   * After a name conflict, looks for a container that an earlier, interrupted call created. It polls, because the
   * engine reserves the name before the container becomes visible.
   */
  async #findCreated(signal: AbortSignal): Promise<string | undefined> {
    for (let attempt = 0; attempt < conflictAttempts; attempt++) {
      const container = await this.#inspectNamed(signal)
      if (container !== undefined) return container.Id
      await sleep(this.#host.env, conflictRetryMs, signal)
    }
    return undefined
  }

  async start(
    signal: AbortSignal,
    onStarted?: (container: ContainerStatus) => void,
    onProgress?: (message: string) => void,
  ): Promise<void> {
    signal.throwIfAborted()
    this.#outcome = undefined
    let container = await this.#engineStep(signal, () => this.#inspect(signal))
    // Create the container again if it has vanished. `docker system prune` can remove it while it waits for the
    // predecessor to stop.
    if (container === undefined && this.#unstartedId !== undefined) await this.prepare(signal)
    container ??= await this.#engineStep(signal, () => this.#mustInspect(signal))
    this.#unstartedId = undefined
    if (isCreated(container)) await this.#startCreated(container, signal)
    // As in Compose, the services that depend on this one wait for its hooks.
    await this.#runPostStart(container.Id, signal, onProgress)
    if (isCreated(container) && hasHealthCheck(container)) onStarted?.(this.#toStatus(container))
    const hasCheck = (state: ContainerInspect) => !['none', ''].includes(state.State.Health?.Status ?? 'none')
    const started = await this.#waitUntilStarted(container.Id, signal, onProgress)
    if (this.#lacksSandbox(started)) {
      await this.shutdown(signal)
      throw startError('the engine ran the container without its networks')
    }
    if (isUnhealthy(started) && this.#task.origin?.fromCompose) {
      // A Compose service keeps waiting for an unhealthy container to recover. An HTTP proxy may send it connections
      // meanwhile, so finish its network setup here. `listening`, which normally does that, is not called yet.
      await this.#host.networks.afterStart?.(this.#task).catch((err: unknown) => {
        this.#host.env.log.warn({ task: this.#task.id, err }, 'cannot connect a container to the proxies')
      })
      this.#awaitsRecovery = true
      throw notHealthyYet(describeLastCheck(started))
    }
    this.#outcome = started
    if (this.proxy !== undefined && started.State.Running)
      this.#proxyVersion = await this.proxy.version(started.Id, signal)
    if (started.State.Running && !isUnhealthy(started)) return
    // A container without a health check counts as started even if it exited immediately. `wait` reports the exit.
    if (!started.State.Running && !hasCheck(started)) return
    await this.#reportEnd(started, signal)
  }

  /** @throws {TaskError} if a hook fails. The container has ended by then. */
  async #runPostStart(
    id: string,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<void> {
    const hooks = this.#postStart
    if (hooks === undefined) return
    const error = await this.#engineStep(signal, () => hooks.run(id, signal, onProgress))
    if (error === undefined) return onProgress?.('starting')
    if (await this.#endsWithHook(signal)) return
    // Compose lets the command of `run` finish, which may be a migration.
    if (oneOffLabel in this.#task.serviceAnnotations.labels) await this.#watch.until(signal, hasEnded, id)
    await this.shutdown(signal)
    throw error
  }

  /** Whether a hook has failed only because its container has ended. The engine may report the hook's end first. */
  async #endsWithHook(signal: AbortSignal): Promise<boolean> {
    await sleep(this.#host.env, hookExitLagMs, signal)
    const container = await this.#engineStep(signal, () => this.#inspect(signal))
    return container === undefined || hasEnded(container)
  }

  /** Waits until the container has ended, or runs and its health is no longer `starting`. */
  async #waitUntilStarted(
    id: string,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<ContainerInspect> {
    const over = new AbortController()
    let early: Promise<void> | undefined
    let hasPassed = false
    const checkEarly = async (container: ContainerInspect) => {
      hasPassed = await this.#passesEarly(container, over.signal, onProgress)
      if (!hasPassed) return
      this.#passedEarlyMs = untilFirstCheckMs(container, this.#host.env.nowMs())
      this.#host.events.notify(id)
    }
    const isStarted = (container: ContainerInspect) => {
      if (!container.State.Running) return hasEnded(container)
      if (!isHealthStarting(container)) return !(this.#awaitsRecovery && isUnhealthy(container))
      early ??= checkEarly(container).catch((err: unknown) => {
        if (!over.signal.aborted)
          this.#host.env.log.debug(
            { container: id, err },
            'cannot run a health check; waiting for the engine',
          )
      })
      return hasPassed
    }
    return this.#watch.until(signal, isStarted, id).finally(() => over.abort())
  }

  /**
   * Runs the container's health check before the engine does, and returns whether it has passed. See early-check.ts.
   */
  async #passesEarly(
    container: ContainerInspect,
    signal: AbortSignal,
    onProgress?: (message: string) => void,
  ): Promise<boolean> {
    const { env, api, cache } = this.#host
    // Podman does not list an image's ports in its containers.
    const image = await cache.inspect(container.Config.Image, signal)
    const isServer = receivesTraffic(this.#task) || exposesPorts(image ?? container)
    // The host's own sockets would be mistaken for those of the container.
    if (isServer && container.HostConfig?.NetworkMode === 'host') return false
    const check: EarlyCheck = {
      container,
      startInterval: requireContainerSpec(this.#task).Healthcheck?.StartInterval,
      // Trust the check only once other containers can connect. While a database runs its init scripts, it listens only
      // locally, and a check such as `pg_isready` would already pass.
      mayBeReady: () => !isServer || hasServerSocket(this.#getSandboxPath(container)),
      exec: (Cmd, onOutput) =>
        execInContainer(env, api, container.Id, { Cmd }, { signal, onOutput, onError: onOutput }),
      onFailure: (output) => {
        if (this.#task.origin?.fromCompose) onProgress?.(formatFailingCheck(output))
      },
    }
    return passesEarly(env, check, signal)
  }

  /** Whether the container runs without its network. That can happen if dockerd crashes during its start. */
  #lacksSandbox({ State, NetworkSettings }: ContainerInspect): boolean {
    const isDocker = this.#host.api.engine.kind === 'docker'
    return isDocker && State.Running && NetworkSettings.SandboxKey === '' && this.isIsolated()
  }

  async #startCreated(container: ContainerInspect, signal: AbortSignal): Promise<void> {
    // Set up the networks and secret files again, because a reboot since `prepare` may have wiped them.
    const { api, networks } = this.#host
    await this.#engineStep(signal, () => networks.join(this.#task, container, signal))
    await ownTurn(this.#host.env)
    await this.#engineStep(signal, () =>
      this.#writeFiles(planFiles(this.#task, this.#dependencies), container.Config.Image, signal),
    )
    const checkOwner = () =>
      this.#engineStep(signal, async () => this.#networkOwner?.check(container, signal))
    await checkOwner()
    try {
      await api.startContainer(container.Id, signal)
      this.#watch.noteStart()
      this.#startedAtMs = this.#host.env.nowMs()
    } catch (error) {
      if (signal.aborted) throw error
      // A sidecar cannot start if its owner has just ended.
      await checkOwner()
      const temporary = hasCode(error, 'Unavailable')
      throw startError(errorText(error), { cause: error, temporary })
    }
  }

  async listening(
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
    isFirstStart = false,
  ): Promise<void> {
    const container = this.#outcome ?? (await this.#engineStep(signal, () => this.#mustInspect(signal)))
    let isConfirmed = false
    try {
      isConfirmed = await this.#checkPorts(container, signal, onFault)
      if (isConfirmed && isFirstStart && !hasHealthCheck(container)) {
        const site = { task: this.#task, sandbox: this.#getSandboxPath(container) }
        isConfirmed = await untilSiteResponds(this.#host.env, site, signal, onFault)
      }
    } finally {
      // A task whose ports cannot be checked gets traffic anyway. But if the check failed because the container has
      // ended, this method must not resolve. The task would count as ready, and its predecessor would be stopped.
      const now = isConfirmed ? container : await this.#engineStep(signal, () => this.#inspect(signal))
      const isStillRunning = now?.State.Running === true && now.State.Pid === container.State.Pid
      // Block until the agent sees the task end, and aborts the signal.
      if (!isStillRunning) await abortable(signal, new Promise(() => undefined))
    }
    await this.proxy?.reload(signal)
  }

  /** Waits until the container's ports are open. @returns false if its sockets cannot be seen. */
  async #checkPorts(
    container: ContainerInspect,
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
  ): Promise<boolean> {
    const { env, networks } = this.#host
    const endpoints = networks.endpoints(this.#task.id)
    const sandbox = this.#getSandboxPath(container)
    const isHealthy = hasHealthCheck(container)
    const dialled = listDialledPorts(this.#task, endpoints)
    const predecessor = this.#task.rollout?.predecessor
    const previousPort = !isHealthy && predecessor?.kind === 'listening' ? predecessor.port : undefined
    const ports = listAwaitedPorts(dialled, previousPort)
    const needsCheck = sandbox !== '' && !(isHealthy && ports.length === 0)
    const [open] = await Promise.all([
      needsCheck ? untilListening(env, { sandbox, ports, isHealthy }, signal, onFault) : new Set<string>(),
      networks.afterStart?.(this.#task),
    ])
    const main = dialled.filter(isTcp).find(({ port }) => open?.has(port))
    this.#mainPort = main === undefined ? undefined : parsePortNumber(main.port)
    return open !== undefined
  }

  mainPort(): number | undefined {
    return this.#mainPort
  }

  async listensNow(signal: AbortSignal): Promise<boolean> {
    return hasServerSocket(this.#getSandboxPath(await this.#mustInspect(signal)))
  }

  /**
   * Returns the path of the network namespace. Podman reports no `SandboxKey` for a namespace that skepd has created.
   */
  #getSandboxPath({ NetworkSettings }: ContainerInspect): string {
    const { id, assignment } = this.#task
    return (
      this.#host.networks.endpoints(assignment?.networkOwnerId ?? id)[0]?.sandbox ??
      NetworkSettings.SandboxKey ??
      ''
    )
  }

  namesNoPort(): boolean {
    return this.#outcome !== undefined && !exposesPorts(this.#outcome)
  }

  isIsolated(): boolean {
    return this.#host.networks.isIsolated(this.#task)
  }

  hasLostInterface(): boolean {
    return this.#host.networks.hasLostInterface(this.#task.id)
  }

  async wait(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    signal.throwIfAborted()
    const owner = this.#networkOwner
    if (owner === undefined) return this.#waitForExit(signal, onPause)

    // A sidecar that has lost its network must stop, even if no manager is reachable.
    const container = this.#outcome ?? (await this.#engineStep(signal, () => this.#mustInspect(signal)))
    const over = new AbortController()
    const untilOver = anySignal([signal, over.signal]).signal
    const hasLostNetwork = await Promise.race([
      this.#waitForExit(untilOver, onPause).then(() => false),
      owner.untilEnded(container, untilOver).then(() => true),
    ]).finally(() => over.abort())
    if (!hasLostNetwork) return
    await this.shutdown(signal)
    throw ownerEndedError()
  }

  async #waitForExit(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void> {
    const id = this.#outcome?.Id
    let startedAt = this.#outcome?.State.StartedAt
    this.#outcome = undefined
    const isOver = (container: ContainerInspect) => {
      startedAt ??= container.State.StartedAt
      if (hasEnded(container) || isUnhealthy(container) || container.State.StartedAt !== startedAt)
        return true
      onPause?.(container.State.Status === 'paused')
      return false
    }
    for (;;) {
      const container = await this.#watch.until(signal, isOver, id)
      if (hasEnded(container)) {
        const isRestarted = await this.#runsAgain(container, signal)
        if (!isRestarted) return this.#reportEnd(container, signal)
      } else if (isUnhealthy(container)) {
        return this.#reportEnd(container, signal)
      }
      startedAt = container.State.StartedAt
    }
  }

  async waitWhileStopped(signal: AbortSignal): Promise<void> {
    const { events } = this.#host
    const isStopped = (container: ContainerInspect) => hasEnded(container) && !isCreated(container)
    this.#outcome = undefined
    try {
      // Check for an engine restart only after the event stream has broken. After a restart of skepd, `ranAtBreaks` is
      // undefined, so the first pass always checks.
      let checkedBreaks = this.#watch.ranAtBreaks
      for (;;) {
        const container = await this.#watch.until(
          signal,
          (current) => !isStopped(current) || events.breaks !== checkedBreaks,
        )
        if (!isStopped(container)) return
        checkedBreaks = events.breaks
        if (await this.#engineStep(signal, () => wasInterrupted(this.#host, container, false, signal))) return
      }
    } catch (error) {
      if (!(error instanceof DestroyedError)) throw error
    }
  }

  /**
   * True if the container has exited only because of `docker restart`. Its task then continues, because a replacement
   * would run at the same time as the restarted container. One inspection is enough, because the engine delays it until
   * a start in progress has finished.
   */
  async #runsAgain({ Id }: ContainerInspect, signal: AbortSignal): Promise<boolean> {
    if (this.#host.events.endedByItself(Id)) return false
    await sleep(this.#host.env, restartGapMs, signal)
    // If the engine does not respond, trust the exit that it has reported.
    const container = await this.#inspect(signal).catch(() => undefined)
    signal.throwIfAborted()
    return container?.State.Running === true
  }

  /**
   * Stops the container if it is unhealthy, then checks how it exited.
   * @throws {TaskError} if the container failed or was interrupted.
   */
  async #reportEnd(container: ContainerInspect, signal: AbortSignal): Promise<void> {
    let ended = container
    const unhealthy = isUnhealthy(container)
    if (unhealthy) {
      await this.shutdown(signal)
      ended = await this.#watch.until(signal, hasEnded)
    }
    // Podman leaves the namespace connected, and a VPN client may have taken its firewall down as it exited.
    if (this.#dependencies.sidecars?.exist()) await this.#host.networks.release(this.#task, signal)
    this.#outcome = ended
    const { ExitCode, Error: text } = ended.State
    if (unhealthy) throw unhealthyError(ExitCode, describeLastCheck(container))
    const failure = ranBeforeBoot(this.#host.life, ended) ? 'lost' : undefined
    const error = (await wasOomKilled(this.#host.env, ended))
      ? outOfMemoryError(ExitCode, this.#task.spec.Resources?.Limits?.MemoryBytes)
      : exitError(ExitCode, text, failure)
    if (error !== undefined) throw error
    if (await this.#engineStep(signal, () => wasInterrupted(this.#host, ended, this.#watch.sawEnd, signal)))
      throw new TaskError(interruptedText, { exitCode: 0, failure })
    // In Docker's swarm, a container that exits with 0 after `docker stop` completes its task. For a Compose service
    // that counts as a failure, or its restart policy would leave the service stopped.
    const mustEndByItself = this.#task.origin?.fromCompose === true && mayComplete(this.#task)
    if (mustEndByItself && (await this.#engineStep(signal, () => this.#wasStopped(ended, signal))))
      throw new TaskError('the container was stopped from outside the swarm', { exitCode: 0 })
  }

  /** Whether somebody has stopped the container through its engine, perhaps while skepd was down. */
  async #wasStopped({ Id }: ContainerInspect, signal: AbortSignal): Promise<boolean> {
    const { env, api, events } = this.#host
    if (events.wasSignalled(Id)) return true
    if (this.#watch.sawEnd) return false
    if (api.engine.kind === 'docker') {
      const actions = await api.pastActions(Id, env.nowMs(), signal)
      if (actions.has('kill') || actions.has('stop')) return true
      if (actions.has('die')) return false
    }
    // The engine does not know. Guess that a container with ports is a server and was stopped, so that a database never
    // counts as completed. The price is that a one-off script in such an image runs again.
    const { spec, jobIteration } = this.#task
    return spec.RestartPolicy === undefined && jobIteration === undefined && !this.namesNoPort()
  }

  async shutdown(signal: AbortSignal): Promise<void> {
    const { env, networks, dataPath } = this.#host
    const task = this.#task
    const [endpoint] = networks.endpoints(task.id)
    // Wait for open HTTP requests only if the managers are stopping the task. Otherwise the proxies would keep sending
    // it new requests.
    const connections = endpoint && !isDesired(task) && proxyConnections(task, endpoint.sandbox)
    const stop = async () => {
      // A VPN client may take its firewall down as it stops, so nothing else must be left in its network.
      await this.#dependencies.sidecars?.stop(signal)
      return this.#ensureStopped(signal)
    }
    const isServed = () => dataPath?.servesSite(task.serviceId) === true
    if (connections) await stopAfterRequests(env, { task, connections, isServed, stop }, signal)
    else await stop()
    await networks.release(task, signal)
  }

  /** Stops the container if it is running. @returns its ID, if it exists. */
  async #ensureStopped(signal: AbortSignal): Promise<string | undefined> {
    signal.throwIfAborted()
    this.#outcome = undefined
    this.#unstartedId = undefined
    await this.proxy?.close()
    return this.#engineStep(signal, async () => {
      const container = await this.#inspect(signal)
      if (container === undefined) return undefined
      const { Running, Status } = container.State
      if (Running) this.preStopError ??= await this.#runPreStop(container.Id, signal)
      if (Running || Status === 'restarting') await this.#stop(container.Id, signal)
      return container.Id
    })
  }

  /** Runs the `pre_stop` hooks within their time limit. @returns why they have not succeeded. */
  async #runPreStop(id: string, signal: AbortSignal): Promise<TaskError | undefined> {
    const { env } = this.#host
    const hooks = this.#preStop
    if (hooks === undefined) return undefined
    const seconds = preStopTimeoutSeconds(this.#task)
    const error = await withDeadline(env, 1000 * seconds, async (deadline) => {
      try {
        return await withAnySignal([signal, deadline], (either) => hooks.run(id, either))
      } catch (cause) {
        if (signal.aborted || !deadline.aborted) throw cause
        return hookError(`pre_stop did not end within ${seconds}s: to allow more, raise stop_grace_period`)
      }
    })
    // A hook such as `redis-cli shutdown` ends the container, and so itself.
    if (error === undefined || (await this.#endsWithHook(signal))) return undefined
    env.log.warn({ task: this.#task.id }, 'a pre_stop hook has failed; stopping the container anyway')
    return error
  }

  async #stop(id: string, signal: AbortSignal): Promise<void> {
    this.#host.cache.noteUse(getEngineImage(this.#task))
    try {
      await this.#host.api.stopContainer(id, stopTimeoutSeconds(this.#task), signal)
    } catch (error) {
      if (!isNotFound(error)) throw error
    }
  }

  async removeFiles(): Promise<void> {
    await this.proxy?.close()
    await this.#host.networks.afterEnd?.(this.#task)
    await this.#host.files.remove(this.#task.id)
    await this.#host.socketMounts?.removeTaskSockets((id) => id === this.#task.id)
  }

  async remove(signal: AbortSignal, keepsVolumes = false): Promise<void> {
    let id = await this.#ensureStopped(signal)
    await this.#engineStep(signal, async () => {
      // The anonymous volumes that the task took over from an earlier one are mounted by name, so they need their own
      // removal. Keep them if the container is already gone, because a later task may still need them.
      const inherited = id === undefined || keepsVolumes ? [] : await this.#listInheritedVolumes(signal)
      await removeImageProbe(this.#host.api, this.#task)
      if (id !== undefined) await removeSidecarContainers(this.#host.api, this.#task.id, signal)
      while (id !== undefined) {
        try {
          await this.#host.api.removeContainer(id, signal, keepsVolumes)
          break
        } catch (error) {
          // If another call is already removing the container, poll until it is gone.
          const inProgress = hasCode(error, 'AlreadyExists')
          if (!isNotFound(error) && !inProgress) throw error
          await sleep(this.#host.env, removalRetryMs, signal)
          id = (await this.#inspect(signal))?.Id
        }
      }
      for (const { name } of inherited) await this.#host.api.removeUnusedVolume(name, signal)
      await this.removeFiles()
    })
    await this.#host.networks.release(this.#task, signal)
  }

  async #listInheritedVolumes(signal: AbortSignal): Promise<readonly AnonymousVolume[]> {
    const { inherited = [], offered = [] } = this.#task.assignment ?? {}
    if (offered.length === 0) return inherited
    const mounts = (await this.#inspect(signal))?.Mounts ?? []
    return [...inherited, ...offered.filter(({ name }) => mounts.some(({ Name }) => Name === name))]
  }

  async containerStatus(): Promise<ContainerStatus | undefined> {
    if (this.#unstartedId !== undefined) return { containerId: this.#unstartedId, pid: 0, exitCode: 0 }
    const container = this.#outcome ?? (await this.#inspect())
    return container && this.#toStatus(container)
  }

  #toStatus(container: ContainerInspect): ContainerStatus {
    const { Pid, ExitCode } = container.State
    const proxyVersion = this.#proxyVersion
    // Omit the start time if the container has already exited. Its task is still reported as RUNNING first.
    const startedAtMs = container.State.Running || isCreated(container) ? this.#startedAtMs : undefined
    const volumes = isCreated(container) ? [] : anonymousVolumesAmong(container.Mounts ?? [])
    return {
      containerId: container.Id,
      pid: Pid,
      exitCode: ExitCode,
      ...(startedAtMs !== undefined && { startedAtMs }),
      ...(volumes.length > 0 && { volumes }),
      ...(proxyVersion && { proxyVersion }),
      ...(this.#passedEarlyMs > 0 && { passedEarlyMs: this.#passedEarlyMs }),
    }
  }

  async portStatus(): Promise<readonly PortConfig[]> {
    const container = this.#outcome ?? (await this.#inspect())
    const ports = [...listPortsOfBindings(container?.NetworkSettings.Ports ?? {})]
    // Add the ports that Skep publishes. The engine lists only the ports that it publishes itself.
    for (const { hostPorts = [] } of this.#host.networks.endpoints(this.#task.id))
      for (const { protocol, hostPort, containerPort } of hostPorts)
        ports.push({
          Protocol: protocol,
          TargetPort: containerPort,
          PublishedPort: hostPort,
          PublishMode: 'host',
        })
    // Engines list a port once for each address family.
    return [...new Map(ports.map((port) => [JSON.stringify(port), port])).values()]
  }

  async *logs(
    options: LogOptions,
    signal: AbortSignal,
  ): AsyncGenerator<readonly LogMessage[], void, undefined> {
    try {
      const container = options.follow
        ? await this.#watch.until(signal, (state) => !isCreated(state))
        : await this.#inspect(signal)
      if (container === undefined || (!options.stdout && !options.stderr)) return
      const { api } = this.#host
      // Podman does not support the `details` option. It also truncates timestamps to seconds, so round `since` down to
      // avoid losing lines.
      const details = api.engine.kind !== 'podman'
      const body = await api.logs(container.Id, logQuery(options, details), signal)
      const sinceMs = details ? options.sinceMs : wholeSeconds(options.sinceMs)
      yield* readLog(body, {
        engine: details ? 'docker' : 'podman',
        tty: container.Config.Tty,
        details,
        sinceMs,
      })
    } catch (error) {
      if (signal.aborted || isNotFound(error) || error instanceof DestroyedError || isUnreadable(error))
        return
      throw error
    }
  }

  async jsonLogPath(signal: AbortSignal): Promise<string | undefined> {
    // Podman accepts the name `json-file`, but writes another format.
    if (this.#host.api.engine.kind === 'podman') return undefined
    const container = await this.#inspect(signal)
    return (container?.HostConfig?.LogConfig?.Type === 'json-file' && container.LogPath) || undefined
  }

  async close(): Promise<void> {
    await this.proxy?.close()
  }

  /** Inspects the task's container, if it exists. Falls back to the task label, in case a user renamed it. */
  async #inspect(signal?: AbortSignal): Promise<ContainerInspect | undefined> {
    const named = await this.#inspectNamed(signal)
    if (named !== undefined) return named
    const [renamed] = await this.#host.api.listContainers({ label: [`${taskIdLabel}=${this.#task.id}`] })
    return renamed === undefined ? undefined : this.#inspectNamed(signal, renamed.Id)
  }

  async #inspectNamed(
    signal?: AbortSignal,
    name = taskName(this.#task),
  ): Promise<ContainerInspect | undefined> {
    try {
      const container = await this.#host.api.inspectContainer(name, signal)
      if (container.Config.Labels?.[taskIdLabel] !== this.#task.id) return undefined
      return this.#host.health.judge(container)
    } catch (error) {
      if (isNotFound(error)) return undefined
      throw error
    }
  }

  async #mustInspect(signal: AbortSignal): Promise<ContainerInspect> {
    const container = await this.#inspect(signal)
    if (container === undefined) throw new DestroyedError()
    return container
  }

  /** Runs a step, and turns any engine error into a `TaskError`. */
  async #engineStep<T>(signal: AbortSignal, step: () => Promise<T>): Promise<T> {
    try {
      return await step()
    } catch (error) {
      if (signal.aborted || error instanceof TaskError) throw error
      throw new TaskError(errorText(error), { cause: error, temporary: isUnavailable(error) })
    }
  }
}

/** Whether the engine would create the mount's source. */
const mayBeNew = ({ Type, BindOptions }: EngineMount) =>
  Type === 'volume' || BindOptions?.CreateMountpoint === true

const exposesPorts = ({ Config }: ContainerInspect | ImageInspect) =>
  Object.keys(Config?.ExposedPorts ?? {}).length > 0

const wholeSeconds = (ms: number | undefined): number | undefined => ms && Math.floor(ms / 1000) * 1000

const describeLastCheck = ({ State }: ContainerInspect) => formatLastCheck(State.Health?.Log?.at(-1)?.Output)
