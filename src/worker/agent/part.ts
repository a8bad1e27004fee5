import type { FailureSink } from '../../env/error-boundary.js'
import type { IoEnv } from '../../env/io.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import type { NetworkTables } from '../../model/networks/data-path.js'
import type { Sites } from '../../model/services/sites.js'
import type { NodeDescription } from '../../model/spec/node-spec.js'
import type { Callee, Handler } from '../../wire/rpc/index.js'
import type { ContainerCache } from '../engine/container-cache.js'
import type { HostEngine } from '../engine/index.js'
import type { Dependencies, Executor, ProxyContainer, ProxyLink } from '../executor/interface.js'
import type { NodeVolumes } from '../transfer/volumes/node-volumes.js'
import type { StoredImages } from './disk/cleaner.js'
import type { TaskGate, TaskManager } from './task-manager.js'

/** Creates a feature's part, each time the node starts as a member of a swarm. */
export type NewWorkerPart = (context: WorkerContext) => WorkerPart

/**
 * What a feature adds to every node. Only one feature may provide each of `images`, `clusterVolumes`, `proxies` and
 * `gate`.
 */
export interface WorkerPart {
  /** The handlers of calls from managers. */
  calls(volumes: NodeVolumes): readonly Handler[]
  /** Called once the agent has resumed its tasks. */
  start?(): void
  /** Called when skepd stops, but not when the node leaves. Never rejects. */
  save?(): Promise<void>
  readonly images?: StoredImages & { readonly request: NonNullable<Dependencies['requestImage']> }
  readonly clusterVolumes?: ClusterVolumeMounts
  readonly proxies?: ProxyRoutes
  readonly gate?: TaskGate
  /** An object for the feature's other parts on this node. The core only passes it on. */
  readonly shared?: object
}

export interface PartHost {
  readonly env: IoEnv
  readonly engine: HostEngine
  /** `DATA_ROOT/swarm`. */
  readonly swarmDirectory: string
  /** Streams a backup of this node's manager, which `key` alone unlocks. */
  readonly archiveState: (key: string) => Promise<AsyncIterable<Buffer>>
}

/** The node, as its features use it. */
export interface WorkerContext extends PartHost {
  readonly executor: Executor
  readonly containers: ContainerCache
  readonly managers: Pick<Callee, 'call'> & { calleeNear(nodeId: string): Callee }
  /** Aborts when the node begins to stop or to leave. */
  readonly stopping: AbortSignal
  /** Reports the errors of the feature's `ErrorBoundary` in the status. */
  readonly sink: FailureSink
  readonly tasks: () => Iterable<TaskManager>
  /** See `Worker.requireUnused`. */
  readonly requireUnused: (
    volumeId: string,
    signal: AbortSignal,
    exceptTaskIds?: readonly string[],
  ) => Promise<void>
}

/** Mounts the cluster volumes of tasks on the host. */
export interface ClusterVolumeMounts {
  /** The plugins that the last `refresh` found. */
  readonly description: Pick<NodeDescription, 'CSIInfo'>
  /** Looks for plugins, and returns whether `description` has changed. Never rejects. */
  refresh(): Promise<boolean>
  /** Records tasks whose volumes may be mounted, perhaps since before skepd restarted. */
  note(tasks: readonly AssignedTask[]): void
  /**
   * Mounts a task's volumes. If they are not attached to the node yet, this blocks until `signal` aborts. The
   * `TaskManager` aborts and retries this step whenever the volumes change.
   * @throws {TaskError} a temporary one, with the plugin's error.
   */
  mountAll(task: AssignedTask, signal: AbortSignal): Promise<void>
  /** Returns where a volume is mounted. */
  hostPath(volumeId: string): string | undefined
  /** Unmounts all volumes when the node leaves. Never rejects. @param removed resolves when the containers are gone. */
  unmountAll(removed: Promise<void>): Promise<void>
}

/** Gives the tasks with the label `skep.http.proxy` their routes. */
export interface ProxyRoutes {
  setSites(sites: Sites | undefined): void
  setSilent(nodeIds: ReadonlySet<string>): void
  /**
   * Receives the network tables after they have been applied to the kernel.
   * @param onLoaded called when no proxy uses older ones. Not called if that takes longer than a drain would wait.
   */
  setTables(tables: NetworkTables, onLoaded: () => void): void
  /** Waits until there is a configuration. @throws {TaskError} a temporary one if that takes long. */
  ready(signal: AbortSignal): Promise<void>
  link(container: ProxyContainer): ProxyLink
  /** Called when the agent no longer manages its tasks. */
  close(): void
}
