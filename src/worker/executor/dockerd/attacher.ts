import type { LocalEndpoint } from '../../dataplane/local-endpoint.js'
import type { ContainerInspect } from '../../../client/responses.js'
import type { AssignedTask, NetworkPlan } from '../interface.js'

/**
 * Connects task containers to their networks. `EngineNetworks` implements it with the engine's networks, and
 * `TaskNamespaces` with prepared network namespaces for Podman. Every method is idempotent.
 */
export interface Attacher {
  /** Sets up the task's networks on this node, and returns the container's network settings. @throws {TaskError} */
  plan(task: AssignedTask, signal: AbortSignal): Promise<NetworkPlan>
  /** Connects a container to its networks before it starts, recreating missing ones. @throws {TaskError} */
  join(task: AssignedTask, container: ContainerInspect, signal: AbortSignal): Promise<void>
  /** Completes the setup of a container's interfaces after each start. Does nothing if the container has ended. */
  afterStart?(task: AssignedTask): Promise<void>
  /** Frees the addresses that an ended task must not keep until `release`, if the engine does not. */
  afterEnd?(task: AssignedTask): Promise<void>
  /** Releases the task's network resources after its container has stopped for the last time. */
  release(task: AssignedTask, signal: AbortSignal): Promise<void>
  /** Removes the network resources that no container or task needs. */
  tidy(): Promise<void>
  /** Removes all network resources that skepd created on the engine. Called when the node leaves its swarm. */
  clear(): Promise<void>
  /** Returns the interfaces that the task's container has in Skep's overlay and gateway networks. */
  endpoints(taskId: string): readonly LocalEndpoint[]
  /** True if the task's running container is not connected to its overlay networks, although this node supports them. */
  isIsolated(task: AssignedTask): boolean
  /**
   * True if another process has deleted an interface of the task's container, or if the container got no overlay
   * interface because of a `problem` that has since been fixed.
   */
  hasLostInterface(taskId: string): boolean
  /** Returns the reason why this engine's containers cannot reach other nodes, or undefined if they can. */
  problem(signal: AbortSignal): Promise<string | undefined>
}
