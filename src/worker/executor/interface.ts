// The interfaces through which the agent runs tasks: one `Executor` per node, and one `Controller` per task. Below, a
// proxy is a task that runs Skep's HTTP reverse proxy, and a site is a service to which the proxies route requests.
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import type { LogMessage, LogOptions } from '../../model/logs/logs.js'
import type { ContainerStatus, PortFault } from '../../model/objects.js'
import type { TaskFailure } from '../../model/tasks/task-failure.js'
import type { NodeDescription, PortConfig } from '../../model/spec/index.js'
import type { LocalEndpoint } from '../dataplane/local-endpoint.js'
import type { EngineApi } from '../engine/api.js'
import type { ContainerCreateBody, HostConfig } from '../engine/types.js'
import type { EngineDisk } from './engine-disk.js'
import type { Meter } from './meter.js'
import type { ImageInspect } from '../../client/responses.js'

/** How long to wait for a container to listen on its ports. After that, the agent reports a timeout. */
export const listenTimeoutMs = 10_000

/** The agent's interface to the container engine. Implemented in `dockerd/` and `sim/`, which share a test suite. */
export interface Executor {
  readonly meter: Meter
  /** Absent for the simulated engine, whose images take no disk space. */
  readonly disk?: EngineDisk
  /** The node's platform, resources, engine version and plugins. The agent adds `TLSInfo`. */
  describe(): Promise<NodeDescription>
  /**
   * Creates the controller for one task, without side effects. `prepare`, `start` and `wait` adopt a container from an
   * earlier run of the daemon, which they recognize by its `com.docker.swarm.task.id` label.
   */
  controller(task: AssignedTask, dependencies: Dependencies): Controller
  /**
   * Lists all task containers on this engine that belong to the swarm node `nodeId`. At startup, the agent removes
   * those whose task no longer exists.
   */
  listTaskContainers(
    nodeId: string,
  ): Promise<readonly { readonly taskId: string; readonly containerId: string }[]>
  /** Force-removes the container of a task that the agent no longer knows. */
  removeTaskContainer(containerId: string): Promise<void>
  /**
   * Stops and removes the task containers that this daemon created under an earlier node ID, before it left a swarm.
   * @param nodeId the node whose containers stay. Undefined after the node has left, which removes the containers and
   * files of all tasks.
   * @returns how many containers there were.
   * @throws {SwarmError} if the engine is down, or one of the containers may still run.
   */
  removeFormerTasks(nodeId: string | undefined, signal: AbortSignal): Promise<number>
  /**
   * Calls `listener` with a task's ID whenever its container starts, even if a user started it. If start events may
   * have been missed, calls it for every running task. @returns a function that unsubscribes.
   */
  onRunning?(listener: (taskId: string) => void): () => void
  /** Rejects if the engine does not respond. Absent for the simulated engine, which cannot go down on its own. */
  ping?(signal: AbortSignal): Promise<void>
  /**
   * Whether the container of any task may still run.
   * @throws {SwarmError} if the engine is down, and has taken its containers with it.
   */
  mayRunTasks?(): Promise<boolean>
  /**
   * Explains to users why this engine's containers cannot reach other nodes, or returns undefined if they can. The
   * simulated engine omits this method.
   */
  dataPathProblem?(signal: AbortSignal): Promise<string | undefined>
  /**
   * Removes the engine networks that skepd created, after disconnecting standalone containers from them. Called after
   * the node has left its swarm and before the data path is removed.
   */
  removeNetworks?(): Promise<void>
  /**
   * Prepares the swarm networks for a standalone container, and returns its network settings.
   * @param attachment the attachment task that holds the container's addresses.
   * @throws {TaskError}
   */
  planNetworks(attachment: AssignedTask, signal: AbortSignal): Promise<NetworkPlan>
  /** Undoes `planNetworks` after the container has stopped or left the network. */
  releaseNetworks(attachment: AssignedTask, signal: AbortSignal): Promise<void>
  close(): Promise<void>
}

/** Runs the containers of some tasks under a feature's own program, which decides when their server starts. */
export interface ContainerSupervisor {
  supervises(task: AssignedTask): boolean
  /** @throws {TaskError} to reject the task, while the one that it would replace still runs. */
  adapt(
    task: AssignedTask,
    body: ContainerCreateBody,
    image: ImageInspect['Config'],
    signal: AbortSignal,
  ): Promise<ContainerCreateBody>
  /** Replaces the wait for the container's ports. Rejects if the signal aborts. */
  untilReady(taskId: string, signal: AbortSignal): Promise<void>
}

/** The secrets, configs and node details that one task may read. Other secrets and configs are hidden. */
export interface Dependencies {
  secret(
    id: string,
  ): { readonly name: string; readonly data: Buffer; readonly templating?: string } | undefined
  config(
    id: string,
  ): { readonly name: string; readonly data: Buffer; readonly templating?: string } | undefined
  /** Returns where a cluster volume of the task is mounted on the host. */
  volumePath?(volumeId: string): string | undefined
  readonly supervisor?: ContainerSupervisor
  /**
   * Asks the leader to copy an image from another node into the engine. Resolves with false if no node has it.
   * @param key the cache key of a registry's image, which then has the tag `localImageTag(key, 'pinned')`, or the
   * digest of a built image.
   * @param onProgress gets the number of bytes so far, as text.
   * @throws {SwarmError} with the reason why the transfer has failed.
   */
  readonly requestImage?: (
    key: string,
    signal: AbortSignal,
    onProgress?: (text: string) => void,
  ) => Promise<boolean>
  /**
   * Set for a dry run, whose container never starts. `prepare` then creates no volume or directory, because a volume
   * move or a restore may still put data there.
   */
  readonly isPreflight?: true
  /** The tasks that run in this task's network namespace. */
  readonly sidecars?: {
    exist(): boolean
    /** Resolves when their containers have stopped. */
    stop(signal: AbortSignal): Promise<void>
  }
  /** Connects the container of a task with the label `skep.http.proxy` to its routes. Absent for all other tasks. */
  readonly linkProxy?: (container: ProxyContainer) => ProxyLink
  readonly node: {
    readonly id: string
    readonly hostname: string
    readonly platform: { readonly Architecture: string; readonly OS: string }
  }
}

/** A host file that is mounted read-only into the container: a secret or a config. */
export interface FileMount {
  readonly source: string
  readonly target: string
}

/** The access to a proxy's container that a `ProxyLink` needs. */
export interface ProxyContainer {
  readonly api: EngineApi
  /** Creates the task's private directory in memory, and returns its path. */
  readonly taskDirectory: () => Promise<string>
  /** Returns the container's interfaces, while it has any. */
  readonly endpoints: () => readonly LocalEndpoint[]
}

/** skepd's connection to the container of a proxy. */
export interface ProxyLink {
  /**
   * Hashes of the passwords and allow lists that the proxy has loaded. Undefined until a `reload` has confirmed them.
   */
  readonly protections?: readonly string[]
  /** Writes the proxy's configuration, and returns the mount through which the container reads it. */
  mount(): Promise<FileMount>
  /** Gives the proxy its newest configuration. Resolves when the proxy uses it, or does not run. */
  reload(signal: AbortSignal): Promise<void>
  /** Sends a GET request to the proxy's own entry point. */
  ask(
    url: URL,
    signal: AbortSignal,
    bypassesAccessRules?: boolean,
  ): Promise<{ readonly status: number; readonly location?: string | undefined }>
  /** Returns the proxy's metrics in Prometheus' text format. @throws if it serves none. */
  metrics(signal: AbortSignal): Promise<string>
  /** Returns the schemes, such as `http`, in which a task's port responds to the proxy. */
  schemesAt(address: string, port: number): Promise<readonly string[]>
  /** Asks the running proxy for its version, such as `3.7.1`. Undefined if it does not respond. */
  version(containerId: string, signal: AbortSignal): Promise<string | undefined>
  close(): Promise<void>
}

/**
 * Controls the life cycle of one task's container. Every method is idempotent, because the agent may crash after a step
 * and before recording it. Any method may reject with a `TaskError`. If `signal` aborts, the method rejects promptly
 * and can safely be called again. Behaviour: moby/swarmkit agent/exec/controller.go.
 */
export interface Controller {
  /** Accepts a newer version of the task (desired state, labels). It never changes the container's configuration. */
  update(task: AssignedTask): Promise<void>
  /**
   * Pulls the image, and creates the networks, volumes and container, so that `start` only has to run the process. The
   * task that this one replaces may still run, and is stopped only if this step succeeds. So every check that is
   * possible at this point belongs here, and not in `start`. While the task lacks its cluster volumes
   * (`awaitsVolumes`), this ends after the image.
   * @param onProgress gets a message for the task's status now and then during a long pull.
   */
  prepare(signal: AbortSignal, onProgress?: (message: string) => void): Promise<void>
  /**
   * Starts the container, and runs its `post_start` hooks. Resolves when it is running and, if it has a health check,
   * healthy.
   * @param onStarted called when only the health check is left to wait for.
   * @param onProgress gets a message for the task's status now and then while that check fails.
   */
  start(
    signal: AbortSignal,
    onStarted?: (container: ContainerStatus) => void,
    onProgress?: (message: string) => void,
  ): Promise<void>
  /**
   * Resolves when the container accepts connections. If it never does, the promise stays pending until `signal` aborts.
   * The implementation keeps watching until `signal` aborts, so that ports that open later become reachable too. If
   * this method is not implemented, a running container is assumed to be listening.
   * @param onFault gets the reason why the container is not ready, or undefined if there is none.
   * @param isFirstStart whether the task has yet to be healthy. A site without a health check must then also respond to
   * a request.
   */
  listening?(
    signal: AbortSignal,
    onFault: (fault: PortFault | undefined) => void,
    isFirstStart?: boolean,
  ): Promise<void>
  /** Whether other containers can connect to any port. Unlike `listening`, it takes no health check as proof. */
  listensNow?(signal: AbortSignal): Promise<boolean>
  /** Present if the task runs a proxy. */
  readonly proxy?: Pick<ProxyLink, 'protections' | 'reload' | 'ask' | 'metrics' | 'schemesAt'> | undefined
  /** Returns the first routed or published TCP port that was found open. Call it after `listening`. */
  mainPort?(): number | undefined
  /** True if neither the image nor the spec names a port. Call it right after `start`. */
  namesNoPort?(): boolean
  /**
   * True if the container is cut off from its overlay networks because it started before the node had set up overlay
   * networking. If this method is absent, assume false.
   */
  isIsolated?(): boolean
  /** True if another process has deleted an interface of the container, or a past problem kept it from getting one. */
  hasLostInterface?(): boolean
  /** Whether the container's main process `pid` has lost a directory of `TaskOrigin.originals`, or lacks one that is back. */
  hasLostFiles?(pid: number): Promise<boolean>
  /**
   * Resolves when the container exits with 0. Rejects with a fatal `TaskError` if it fails.
   * @param onPause learns whether the running container is paused, whenever that may have changed.
   */
  wait(signal: AbortSignal, onPause?: (isPaused: boolean) => void): Promise<void>
  /**
   * Waits while a client keeps the container stopped, as a backup tool does. Resolves when the container runs again or
   * is removed. Also resolves after a restart of the engine or host, which has probably ended that client too.
   */
  waitWhileStopped?(signal: AbortSignal): Promise<void>
  /** Runs the `pre_stop` hooks, and stops the container with its stop signal and grace period. */
  shutdown(signal: AbortSignal): Promise<void>
  /** Set if a `pre_stop` hook has failed or timed out. That does not keep `shutdown` from stopping the container. */
  readonly preStopError?: TaskError | undefined
  /** Deletes the secrets and configs of an ended task, and frees its fixed address. Its container stays, for its logs. */
  removeFiles?(): Promise<void>
  /**
   * Removes the task's container and everything else that the task left on the node.
   * @param keepsVolumes spares its anonymous volumes.
   */
  remove(signal: AbortSignal, keepsVolumes?: boolean): Promise<void>
  /** Returns the container's ID, PID and exit code. They may be cached from the last life cycle call. */
  containerStatus(): Promise<ContainerStatus | undefined>
  /** Returns the host-mode ports, with the port numbers that were actually assigned. */
  portStatus(): Promise<readonly PortConfig[]>
  /**
   * Streams the container's log in batches, oldest first, until the log ends or `signal` aborts. As in Docker, the log
   * is empty if the log driver (`none`) cannot be read.
   */
  logs(options: LogOptions, signal: AbortSignal): AsyncIterable<readonly LogMessage[]>
  /** Returns the current file of the container's log, if Docker's driver `json-file` writes it. */
  jsonLogPath?(signal: AbortSignal): Promise<string | undefined>
  /** Releases the controller without touching the task's container. */
  close(): Promise<void>
}

/**
 * A step of a task failed. If `temporary` is set, the agent retries it later. Otherwise the task ends as REJECTED
 * (before STARTING) or FAILED, and `message` becomes its `Status.Err`.
 */
export class TaskError extends Error {
  override readonly name = 'TaskError'
  readonly temporary: boolean
  /** The container's exit code, if it has exited. */
  readonly exitCode: number | undefined
  readonly failure: TaskFailure | undefined

  constructor(
    message: string,
    options: {
      temporary?: boolean
      exitCode?: number
      failure?: TaskFailure | undefined
      cause?: unknown
    } = {},
  ) {
    super(message, { cause: options.cause })
    this.temporary = options.temporary ?? false
    this.exitCode = options.exitCode
    this.failure = options.failure
  }
}

export type { AssignedTask, LogMessage, LogOptions }

/** The network settings to create a container with. */
export type NetworkPlan = Pick<ContainerCreateBody, 'NetworkingConfig' | 'MacAddress'> &
  Pick<HostConfig, 'NetworkMode' | 'Dns' | 'PortBindings'> & {
    /** The address for the container's own names in `/etc/hosts`. Set if the engine does not know it. */
    readonly ownAddress?: string
  }
