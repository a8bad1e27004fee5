import type { AssignedTask } from '../../model/assigned-task.js'
import type { LogMessage, LogOptions } from '../../model/logs.js'
import type { ContainerStatus, Service } from '../../model/objects.js'
import type { NodeDescription, PortConfig } from '../../model/spec/index.js'
import type { ContainerCreateBody, HostConfig } from '../engine/types.js'

/** A container that does not listen within this time gets connections anyway. */
export const listenTimeoutMs = 10_000

/**
 * The container engine, as the agent uses it. Two implementations, `dockerd/` and `sim/`, pass the same contract suite.
 */
export interface Executor {
  /** The node's platform, resources, engine version and plugins. The agent adds `TLSInfo`. */
  describe(): Promise<NodeDescription>
  /**
   * The controller of one task. Cheap, touches nothing; a container left by an earlier run of the daemon
   * is found (by its `com.docker.swarm.task.id` label) and adopted by `prepare`, `start` and `wait`.
   */
  controller(task: AssignedTask, dependencies: Dependencies): Controller
  /**
   * Task IDs of all containers of the swarm node `nodeId` that exist here, so that those without a task
   * can be removed at start.
   */
  listTaskContainers(
    nodeId: string,
  ): Promise<readonly { readonly taskId: string; readonly containerId: string }[]>
  /** Force-removes the container of a task that the agent no longer knows. */
  removeTaskContainer(containerId: string): Promise<void>
  /**
   * Calls `listener` with the ID of each task whose container starts, whoever starts it, and of each that runs when
   * starts may have been missed.
   * @returns a function that ends it.
   */
  onRunning?(listener: (taskId: string) => void): () => void
  /**
   * Rejects when the engine does not answer. Absent where the engine cannot be away while its daemon lives.
   */
  ping?(signal: AbortSignal): Promise<void>
  /**
   * Why containers of this engine cannot reach those of other nodes, as a sentence for users. Undefined: they can.
   * Absent where containers are simulated.
   */
  dataPathProblem?(signal: AbortSignal): Promise<string | undefined>
  /**
   * Removes the engine's networks that skepd made, after the node has left its swarm and before the data path is
   * removed. Disconnects standalone containers from them first.
   */
  removeNetworks?(): Promise<void>
  /**
   * Makes what a container needs that no task made, but that joins networks of the swarm, and says how it joins them.
   * @param attachment the task that holds its addresses.
   * @throws {TaskError}
   */
  planNetworks(attachment: AssignedTask, signal: AbortSignal): Promise<NetworkPlan>
  /** The container of `planNetworks` has stopped, or has left the network. */
  releaseNetworks(attachment: AssignedTask, signal: AbortSignal): Promise<void>
  close(): Promise<void>
}

/** The secrets and configs that a task references, and its node. It can read nothing else. */
export interface Dependencies {
  secret(
    id: string,
  ): { readonly name: string; readonly data: Buffer; readonly templating?: string } | undefined
  config(
    id: string,
  ): { readonly name: string; readonly data: Buffer; readonly templating?: string } | undefined
  readonly node: {
    readonly id: string
    readonly hostname: string
    readonly platform: { readonly Architecture: string; readonly OS: string }
  }
  readonly service?: Pick<Service, 'id'> & {
    readonly name: string
    readonly labels: Readonly<Record<string, string>>
  }
}

/**
 * Steps one task's container through its life. Every method is idempotent: the agent may have died after
 * the effect and before it noted it. All may reject with a `TaskError`; with `signal` aborted they reject
 * soon and leave a state from which they can be called again.
 * Behaviour: moby/swarmkit agent/exec/controller.go.
 */
export interface Controller {
  /** A newer version of the task (desired state, labels). Never changes what the container is made of. */
  update(task: AssignedTask): Promise<void>
  /** Image, networks, volumes, container: after it `start` can only fail for the process's own reasons. */
  prepare(signal: AbortSignal): Promise<void>
  /** Resolves when the container runs and, with a health check, is healthy. */
  start(signal: AbortSignal): Promise<void>
  /**
   * Resolves when the container accepts connections, or at once if it has a health check. For a container that never
   * listens, it stays pending until `signal` aborts. Absent: containers accept connections as soon as they run.
   */
  listening?(signal: AbortSignal): Promise<void>
  /**
   * Whether the container runs without the networks between the nodes, though its node has them: it started before the
   * node had a data path. Absent: never.
   */
  isIsolated?(): boolean
  /**
   * Resolves when the container ended with 0; rejects with a fatal `TaskError` such as
   * `task: non-zero exit (1)` otherwise.
   */
  wait(signal: AbortSignal): Promise<void>
  /** Stops the container with its stop signal and grace period. Resolves when it has stopped. */
  shutdown(signal: AbortSignal): Promise<void>
  /** Removes all that the task left on the node. */
  remove(signal: AbortSignal): Promise<void>
  /** ID, pid and exit code, now or at the end of the last step. */
  containerStatus(): Promise<ContainerStatus | undefined>
  /** After `prepare`: see `TaskStatus.localMounts`. Absent where the spec alone decides. */
  localMounts?(signal: AbortSignal): Promise<readonly number[]>
  /** Host-mode ports with their real numbers. */
  portStatus(): Promise<readonly PortConfig[]>
  /**
   * Lines of the container's log, oldest first, as many at a time as are at hand; ends when the log ends, or with
   * `signal`. Logs that nobody can read (log driver `none`) are empty, as in Docker.
   */
  logs(options: LogOptions, signal: AbortSignal): AsyncIterable<readonly LogMessage[]>
  /** Forgets the task without touching its container. */
  close(): Promise<void>
}

/**
 * A step failed. `temporary`: to be tried again after a while. Else the task ends: REJECTED before
 * STARTING, FAILED from there on; `message` becomes `Status.Err`.
 */
export class TaskError extends Error {
  override readonly name = 'TaskError'
  readonly temporary: boolean
  /** Exit code where the container had one. */
  readonly exitCode: number | undefined

  constructor(message: string, options: { temporary?: boolean; exitCode?: number; cause?: unknown } = {}) {
    super(message, { cause: options.cause })
    this.temporary = options.temporary ?? false
    this.exitCode = options.exitCode
  }
}

export type { AssignedTask, LogMessage, LogOptions }

/** Network settings for the creation of a container. */
export type NetworkPlan = Pick<ContainerCreateBody, 'NetworkingConfig'> &
  Pick<HostConfig, 'NetworkMode' | 'Dns' | 'ExtraHosts' | 'PortBindings'>
