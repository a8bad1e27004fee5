import {
  isInSubnet,
  getLastValue,
  parseIp,
  parseIpSubnet,
  countAddresses,
  type IpSubnet,
} from '../../model/networks/ip.js'
import type { Network } from '../../model/objects.js'
import { isDead } from '../../model/tasks/task-predicates.js'
import type { View } from '../../store/schema.js'

type AddressView = Pick<View, 'networks' | 'services' | 'tasks'>

/** A network is low on addresses when less than this fraction of them is free. */
const lowFraction = 0.1

/** The number of used and available addresses in a subnet. */
export interface SubnetUse {
  readonly subnet: string
  readonly inUse: number
  readonly available: number
  /** The fraction of the subnet's address range that is still available, from 0 to 1. */
  readonly availableFraction: number
}

/** Counts the addresses of each subnet of a network. It reads only the store, so it works on any manager. */
export function countAddressUse(view: AddressView, network: Network): readonly SubnetUse[] {
  const configs = network.ipam?.configs ?? []
  const gateways = configs.map(({ gateway }) => gateway)
  const used = [...listUsedAddresses(view, network), ...gateways, ...listAuxiliaryAddresses(network)]
  const taken = used.flatMap((address) => parseIp(address.replace(/\/.*/, '')) ?? [])

  const uses: SubnetUse[] = []
  for (const { subnet, range } of configs) {
    const whole = parseIpSubnet(subnet)
    if (whole === undefined) continue
    // The first and last addresses of a subnet are never allocated.
    const ends = countAddresses(whole) > 2n ? [whole.base, getLastValue(whole)] : []
    const countTaken = (area: IpSubnet) => {
      const addresses = [...taken, ...ends.map((value) => ({ family: area.family, value }))]
      const inArea = addresses.filter((address) => isInSubnet(area, address))
      return new Set(inArea.map(({ value }) => value)).size
    }
    // If the subnet has an `--ip-range`, new addresses come only from that.
    const pool = parseIpSubnet(range ?? '') ?? whole
    const size = Number(countAddresses(pool))
    const available = size - countTaken(pool)
    uses.push({ subnet, inUse: countTaken(whole), available, availableFraction: available / size })
  }
  return uses
}

/**
 * Returns the networks that are low on addresses, for `docker info`. A cheap upper bound rules out most networks before
 * their addresses are counted.
 */
export function listNetworksShortOfAddresses(view: AddressView): readonly Network[] {
  return view.networks.list().filter((network) => {
    let smallestSize = Infinity
    for (const { subnet, range } of network.ipam?.configs ?? []) {
      const pool = parseIpSubnet(range ?? subnet)
      if (pool !== undefined) smallestSize = Math.min(smallestSize, Number(countAddresses(pool)))
    }
    const members = view.tasks.countBy('network', network.id) + listNetworkServices(view, network).length
    // An upper bound on the addresses in use per subnet. The 3 is the gateway plus the first and last addresses.
    const most = members + listAuxiliaryAddresses(network).length + 3
    if (most <= (1 - lowFraction) * smallestSize) return false
    return countAddressUse(view, network).some(({ availableFraction }) => availableFraction < lowFraction)
  })
}

function listUsedAddresses(view: AddressView, network: Network): readonly string[] {
  const used: string[] = []
  for (const { endpoint } of listNetworkServices(view, network)) {
    for (const { networkId, addr } of endpoint?.virtualIPs ?? []) {
      if (networkId === network.id) used.push(addr)
    }
  }
  for (const task of view.tasks.by('network', network.id)) {
    if (isDead(task)) continue
    for (const { networkId, addresses } of task.networks) {
      if (networkId === network.id) used.push(...addresses)
    }
  }
  return used
}

/** Returns the services that may use a network. Specs never list the ingress network, so it gets all services. */
function listNetworkServices(view: AddressView, { id, spec }: Network) {
  return spec.Ingress === true ? view.services.list() : view.services.by('network', id)
}

export function listAuxiliaryAddresses({ spec }: Network): readonly string[] {
  return (spec.IPAM?.Config ?? []).flatMap((config) => Object.values(config.AuxiliaryAddresses ?? {}))
}
