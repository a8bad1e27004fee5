import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
} from '../../../model/data-path.js'
import type { LocalEndpoint } from '../local-endpoint.js'
import type { Underlay } from './underlay.js'

/** What the plan of one overlay network follows from. */
export interface OverlayInput {
  readonly network: DataPathNetwork
  /** By ID. Empty before the first table has come. */
  readonly endpoints: ReadonlyMap<string, DataPathEndpoint>
  readonly services: ReadonlyMap<string, DataPathService>
  readonly nodes: ReadonlyMap<string, DataPathNode>
  readonly nodeId: string
  /** UDP port of VXLAN. */
  readonly port: number
  /** Containers of this node in this network. */
  readonly local: readonly LocalEndpoint[]
  /** IDs of nodes that do not answer on the data path. */
  readonly silent: ReadonlySet<string>
  readonly underlay: Underlay
  readonly ipv6: boolean
  /** Whether the kernel can forget silent connections of single services earlier. */
  readonly idleTimeouts: boolean
  /** Whether the kernel can copy packets. */
  readonly broadcast?: boolean
}
