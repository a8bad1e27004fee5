// A macvlan network puts a container into its host's LAN. A fixed address there works only on the nodes of that LAN, and
// an interface's name does not tell which these are: most hosts have an `eth0`.
import { findFixedAddress, hasFixedAddress } from '../../model/networks/fixed-addresses.js'
import { isInSubnet, parseIp, parseIpSubnet, type IpSubnet } from '../../model/networks/ip.js'
import type { Node, Task } from '../../model/objects.js'
import { nodeMatches } from '../../model/placement/constraint.js'
import type { Constraint } from '../../model/placement/parse-constraint.js'
import type { View } from '../../store/schema.js'

/** A LAN in which a task has a fixed address. */
export interface Lan {
  readonly networkName: string
  readonly address: string
  /** The network's subnets. Empty if only the nodes know them (`--config-from`). */
  readonly subnets: readonly string[]
}

const lanDrivers = new Set(['macvlan', 'ipvlan'])

/** Lists the LANs in which the task's node must have an address of its own. */
export function listRequiredLans(view: View, task: Task, constraints: readonly Constraint[]): readonly Lan[] {
  const { labels } = task.serviceAnnotations
  if (!hasFixedAddress(labels)) return []
  const nodes = view.nodes.list().filter((node) => !node.witness && nodeMatches(constraints, node))
  const isPlacedByUser = constraints.length > 0 || nodes.length === 1
  const lans: Lan[] = []
  for (const { networkId } of task.networks) {
    const spec = view.networks.get(networkId)?.spec
    const address = findFixedAddress(labels, spec?.Name)
    if (spec === undefined || address === undefined || !lanDrivers.has(spec.Driver ?? '')) continue
    const subnets = (spec.IPAM?.Config ?? []).map(({ Subnet = '' }) => Subnet)
    const lan = { networkName: spec.Name, address, subnets }
    // Hosts often have no address in a VLAN. Then only the user knows where it is.
    if (!isPlacedByUser || nodes.some((node) => isInLan(node, lan))) lans.push(lan)
  }
  return lans
}

/** Whether one subnet contains both the fixed address and an address of the node. */
export function isInLan({ dataPath }: Node, lan: Lan): boolean {
  const { hostAddresses = [], routedSubnets = [] } = dataPath ?? {}
  return (lan.subnets.length > 0 ? lan.subnets : routedSubnets)
    .flatMap((text) => parseIpSubnet(text) ?? [])
    .some((subnet) => contains(subnet, lan.address) && hostAddresses.some((own) => contains(subnet, own)))
}

function contains(subnet: IpSubnet, text: string): boolean {
  const address = parseIp(text)
  return address !== undefined && isInSubnet(subnet, address)
}
