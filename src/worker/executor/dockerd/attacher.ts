import type { LocalEndpoint } from '../../dataplane/local-endpoint.js'
import type { ContainerInspect } from '../../engine/responses.js'
import type { AssignedTask, NetworkPlan } from '../interface.js'

/** How the containers of tasks get their interfaces. Every call may come again. */
export interface Attacher {
  /**
   * Makes what the task's networks need on this node, and says how its container is created into them.
   * @throws {TaskError}
   */
  plan(task: AssignedTask, signal: AbortSignal): Promise<NetworkPlan>
  /** Before the start of the created container: puts back what has gone since. @throws {TaskError} */
  join(task: AssignedTask, container: ContainerInspect, signal: AbortSignal): Promise<void>
  /** The task's container has stopped for good. */
  release(task: AssignedTask, signal: AbortSignal): Promise<void>
  /** Removes what no container and no task needs. */
  tidy(): Promise<void>
  /** Removes all that skepd has made for networks on the engine: the node has left its swarm. */
  clear(): Promise<void>
  /** The interfaces of the task's container, as far as they are on the data path. */
  endpoints(taskId: string): readonly LocalEndpoint[]
  /** Tells the data path that the task's container has opened its ports. */
  noteListening(taskId: string): Promise<void>
  /** Whether the task's running container lacks the networks between the nodes, which this node could give it. */
  isIsolated(task: AssignedTask): boolean
  /** Why containers of this engine cannot reach those of other nodes. Undefined: they can. */
  problem(signal: AbortSignal): Promise<string | undefined>
}
