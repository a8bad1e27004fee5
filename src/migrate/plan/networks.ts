import { normaliseNetworkSpec } from '../../manager/control/network-spec.js'
import { predefinedNetworkLabel, vxlanIdsOption, type Network } from '../../model/objects.js'
import { firstVxlanId } from '../../model/networks/reserved-ranges.js'
import type { NetworkSpec, WithName } from '../../model/spec/index.js'
import { parseTime } from '../../model/text/time.js'
import type { NewObject } from '../../store/action.js'
import type { ApiNetwork, SwarmObjects } from '../swarm-objects.js'

/**
 * Converts Docker's networks, with their subnets and gateways. Overlay networks get new VXLAN IDs, so that they never
 * exchange packets with a host that has not migrated yet.
 */
export function importNetworks(objects: SwarmObjects): readonly NewObject<Network>[] {
  const listed = objects.networks.map((network, index) =>
    importNetwork(network, objects, firstVxlanId + index),
  )
  const predefined = objects.predefinedNetworks.map((network) => {
    const { Name = '' } = network
    return {
      ...pickCommonFields(network),
      spec: { Name, Driver: Name, Labels: { [predefinedNetworkLabel]: 'true' } },
    }
  })
  return [...listed, ...predefined]
}

function importNetwork(network: ApiNetwork, objects: SwarmObjects, vxlanId: number): NewObject<Network> {
  const spec = toNetworkSpec(network, objects)
  const common = { ...pickCommonFields(network), spec }
  const { Driver: name = '', Options: options = {} } = spec
  if (name !== 'overlay') return { ...common, driverState: { name, options } }

  const configs = (network.IPAM?.Config ?? []).map(({ Subnet = '', IPRange = '', Gateway = '' }) => ({
    subnet: Subnet,
    ...(IPRange !== '' && { range: IPRange }),
    gateway: Gateway,
  }))
  const driverState = { name, options: { ...options, [vxlanIdsOption]: String(vxlanId) } }
  return { ...common, driverState, ipam: { driver: 'default', configs } }
}

/**
 * Returns the network's spec as the user wrote it. Docker's network list mixes in values that the allocator or the
 * engine chose, so this prefers the copy of the spec in a task's network attachment.
 */
export function toNetworkSpec(network: ApiNetwork, { tasks }: SwarmObjects): WithName<NetworkSpec> {
  const attachments = tasks.flatMap(({ NetworksAttachments = [] }) => NetworksAttachments)
  const original = attachments.find(({ Network }) => Network.ID === network.Id)?.Network.Spec
  const isOverlay = network.Driver === 'overlay'
  const { [vxlanIdsOption]: _docker, ...listedOptions } = network.Options ?? {}

  let IPAM = { ...network.IPAM }
  let Options = listedOptions
  if (original !== undefined) {
    const configs = original.IPAMOptions?.Configs ?? []
    IPAM = { ...IPAM, Config: configs.map(({ Range = '', ...rest }) => ({ ...rest, IPRange: Range })) }
    if (!isOverlay) Options = original.DriverConfiguration?.Options ?? {}
  }
  const families = isOverlay ? { EnableIPv4: true, EnableIPv6: hasIpv6(network) } : {}
  const spec = normaliseNetworkSpec({ ...network, ...families, IPAM, Options })
  return { Name: network.Name ?? '', ...spec }
}

export const hasIpv6 = ({ IPAM }: ApiNetwork): boolean =>
  (IPAM?.Config ?? []).some(({ Subnet = '' }) => Subnet.includes(':'))

function pickCommonFields({ Id, Created }: ApiNetwork) {
  const createdAtMs = parseTime(Created) ?? 0
  return { id: Id, createdAtMs, updatedAtMs: createdAtMs }
}

export const isEncrypted = ({ Options }: ApiNetwork): boolean => Options?.['encrypted'] !== undefined
