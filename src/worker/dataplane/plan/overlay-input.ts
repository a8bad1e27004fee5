import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
} from '../../../model/networks/data-path.js'
import type { Gateway } from '../gateway.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import type { ContainerSetups } from './container-setup.js'
import type { HostAccess } from './host-access.js'
import type { Underlay } from './underlay.js'

/** The input for computing the desired kernel state of one overlay network. */
export interface OverlayInput {
  readonly network: DataPathNetwork
  /** The network's containers on all nodes, by ID. Empty until the managers have sent the network's state. */
  readonly endpoints: ReadonlyMap<string, DataPathEndpoint>
  readonly services: ReadonlyMap<string, DataPathService>
  readonly nodes: ReadonlyMap<string, DataPathNode>
  /** Undefined until the managers have sent this node its tables. */
  readonly nodeId: string | undefined
  /** The UDP port for VXLAN. */
  readonly port: number
  /** This node's containers in this network. */
  readonly local: readonly LocalEndpoint[]
  /** IDs of the nodes that do not respond over the overlay network. */
  readonly silent: ReadonlySet<string>
  /** True if this node cannot probe its peers for lack of an ingress network. `silent` is then meaningless. */
  readonly lacksProbes?: boolean
  readonly underlay: Underlay
  /** Undefined until the engine has a gateway network. */
  readonly gateway?: Gateway | undefined
  readonly hostAccess?: HostAccess | undefined
  readonly setups?: ContainerSetups | undefined
  readonly ipv6: boolean
  /** Whether the kernel supports per-service idle timeouts for connections. */
  readonly idleTimeouts: boolean
  /** Whether nftables can duplicate packets, which broadcast and multicast need. */
  readonly broadcast?: boolean
}
