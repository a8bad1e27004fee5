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
  const taken = [
    ...listUsedAddresses(view, network),
    ...gateways,
    ...listAuxiliaryAddresses(network),
  ].flatMap((address) => parseIp(address.replace(/\/.*/, '')) ?? [])
  return configs.flatMap(({ subnet, range }) => {
    const whole = parseIpSubnet(subnet)
    if (whole === undefined) return []
    const part = parseIpSubnet(range ?? '') ?? whole
    // The first and last addresses of a subnet are never allocated.
    const ends = countAddresses(whole) > 2n ? [whole.base, getLastValue(whole)] : []
    const count = (area: IpSubnet) => {
      const addresses = [...taken, ...ends.map((value) => ({ family: area.family, value }))]
      return new Set(addresses.filter((address) => isInSubnet(area, address)).map(({ value }) => value)).size
    }
    const available = Number(countAddresses(part)) - count(part)
    return {
      subnet,
      inUse: count(whole),
      available,
      availableFraction: available / Number(countAddresses(part)),
    }
  })
}

/** Returns the networks that are low on addresses, for `docker info`. A cheap estimate rules out most first. */
export function networksShortOfAddresses(view: AddressView): readonly Network[] {
  return view.networks.list().filter((network) => {
    const sizes = (network.ipam?.configs ?? []).flatMap(({ subnet, range }) => {
      const parsed = parseIpSubnet(range ?? subnet)
      return parsed === undefined ? [] : Number(countAddresses(parsed))
    })
    const members = view.tasks.countBy('network', network.id) + listNetworkServices(view, network).length
    // An upper bound on the addresses in use per subnet. The 3 is the gateway plus the first and last addresses.
    const most = members + listAuxiliaryAddresses(network).length + 3
    const mayBeShort = most > (1 - lowFraction) * Math.min(...sizes, Infinity)
    return (
      mayBeShort &&
      countAddressUse(view, network).some(({ availableFraction }) => availableFraction < lowFraction)
    )
  })
}

function listUsedAddresses(view: AddressView, network: Network): readonly string[] {
  const virtualIps = listNetworkServices(view, network).flatMap(({ endpoint }) =>
    (endpoint?.virtualIPs ?? []).filter(({ networkId }) => networkId === network.id).map(({ addr }) => addr),
  )
  const ofTasks = view.tasks
    .by('network', network.id)
    .filter((task) => !isDead(task))
    .flatMap(({ networks }) => networks.filter(({ networkId }) => networkId === network.id))
    .flatMap(({ addresses }) => addresses)
  return [...virtualIps, ...ofTasks]
}

/** Returns the services that may use a network. Specs never list the ingress network, so it gets all services. */
function listNetworkServices(view: AddressView, { id, spec }: Network) {
  return spec.Ingress === true ? view.services.list() : view.services.by('network', id)
}

export function listAuxiliaryAddresses({ spec }: Network): readonly string[] {
  return (spec.IPAM?.Config ?? []).flatMap((config) => Object.values(config.AuxiliaryAddresses ?? {}))
}
