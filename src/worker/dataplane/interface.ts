import type { DataPathDescription, DataPathNetwork, NetworkTables } from '../../model/data-path.js'
import type { LocalEndpoint } from './local-endpoint.js'

/** Something in the kernel that differs from the plan. */
export interface Drift {
  /** ID of the network; `host` for what all networks share. */
  readonly networkId: string
  /** `missing route 10.0.2.12/32 via 240.0.0.2` */
  readonly what: string
}

/**
 * The network of this node's containers. All methods may be called again with the same arguments; none waits for
 * managers or for the container engine.
 */
export interface DataPath {
  /** What the node can carry, as probed at the start; `warnings` change later. */
  readonly description: DataPathDescription

  /** Takes the managers' tables, whole. Resolves when the kernel has what they say. */
  setTables(tables: NetworkTables): Promise<void>

  /** MTU of the interfaces of a network's containers. */
  mtu(network: DataPathNetwork): number

  /**
   * Makes a network's namespace before the first container joins, even if no table has come yet.
   * @throws {SwarmError} with the reason why this node cannot carry it.
   */
  openNetwork(network: DataPathNetwork): Promise<void>

  /** The last container has left, and the engine has removed its network. */
  closeNetwork(networkId: string): Promise<void>

  /**
   * A container has one interface more: adds routes, neighbours, filters. The caller has made the veth pair, whose outer
   * end is in the network's namespace (`namespaceOf`), or in the host's for a leg.
   */
  attach(endpoint: LocalEndpoint): Promise<void>
  /** A task's container has opened its ports. Resolves when clients of both IP families can reach them. */
  noteListening(taskId: string): Promise<void>
  /**
   * Removes what `attach` has added. Does nothing for an unknown endpoint.
   * @param deleteDevice deletes the veth pair. With it, this resolves when the pair is gone; rules and names follow.
   */
  detach(endpointId: string, deleteDevice?: () => Promise<void>): Promise<void>
  /** Lists a task under `tasks.NAME` on this node as soon as it is attached, before the managers know that it runs. */
  announce(taskId: string): Promise<void>
  /** Forgets an announced task, which has ended. */
  withdraw(taskId: string): void
  endpoints(): readonly LocalEndpoint[]
  /** Networks that containers of this node are in. */
  networks(): readonly DataPathNetwork[]

  /**
   * Nodes that do not answer on the data path get no new connections, as long as others can take them.
   * @param nodeIds replaces those of the last call.
   */
  setSilentPeers(nodeIds: ReadonlySet<string>): Promise<void>

  /** Number of differences that were repaired since the start. */
  readonly repaired: number
  /** Plans that the host refuses, one line each. `diff` lists them too. */
  readonly failures: readonly Drift[]
  /** Compares everything with the kernel and repairs it. @returns what differed. */
  reconcile(): Promise<readonly Drift[]>
  /** What differs now, without repairing it. @param networkId only that network. */
  diff(networkId?: string): Promise<readonly Drift[]>

  /** Ends this process's part; containers keep their network. */
  close(): Promise<void>
  /** Removes everything of ours from the host: the node has left its swarm. */
  remove(): Promise<void>
}

/** Name of a network's namespace below `/run/netns`. */
export const namespaceOf = (networkId: string): string => `sk-${networkId.slice(0, 12)}`
