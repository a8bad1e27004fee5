import { mtuOption } from '../../model/networks/data-path-network.js'
import { badRequest, badSpec, clusterError, SwarmError } from '../../model/errors.js'
import {
  formatIpSubnet,
  isInSubnet,
  isSubnetWithin,
  parseIp,
  parseIpSubnet,
  type IpSubnet,
} from '../../model/networks/ip.js'
import { checkServiceOrNetworkName } from '../../model/validation/names.js'
import { predefinedNetworkLabel, vxlanIdsOption } from '../../model/objects.js'
import { lastVxlanId, findReservedSubnet } from '../../model/networks/reserved-ranges.js'
import {
  canonicalize,
  NetworkSpecSchema,
  type IPAMConfig,
  type NetworkSpec,
  type WithName,
} from '../../model/spec/index.js'

/** The smallest MTU that Linux accepts for an IPv4 device. */
const minMtu = 68
const maxMtu = 65535

/** Built-in network drivers that a swarm network can use. */
const drivers: ReadonlySet<string> = new Set(['overlay', 'bridge', 'host', 'macvlan', 'ipvlan'])

/** Fills in the defaults of a network spec. An IPv6 subnet enables IPv6. */
export function normaliseNetworkSpec(sent: NetworkSpec): NetworkSpec {
  const driver = sent.Driver ?? ''
  const hasSubnet6 = (sent.IPAM?.Config ?? []).some(({ Subnet }) => parseIpSubnet(Subnet ?? '')?.family === 6)
  return canonicalize(NetworkSpecSchema, {
    ...sent,
    Driver: driver === '' ? 'overlay' : driver,
    Scope: 'swarm',
    EnableIPv4: sent.EnableIPv4 ?? true,
    EnableIPv6: hasSubnet6 || (sent.EnableIPv6 ?? false),
  })
}

/**
 * @throws {SwarmError} with Docker's texts, checked in Docker's order.
 * Behaviour: dockerd 28.5; moby/swarmkit manager/controlapi/network.go, validateNetworkSpec.
 */
export function validateNetworkSpec(
  spec: NetworkSpec,
  isPlugin: boolean,
): asserts spec is WithName<NetworkSpec> {
  checkIpamConfigs(spec.IPAM?.Config ?? [])
  if ((spec.Name ?? '').trim() === '') throw badRequest('invalid name: name is empty')
  if (spec.EnableIPv4 === false) throw badRequest('IPv4 cannot be disabled in a Swarm scoped network')
  if (spec.Ingress === true && spec.Attachable === true) throw badSpec('ingress network cannot be attachable')
  checkServiceOrNetworkName(spec.Name)
  if (Object.hasOwn(spec.Labels ?? {}, predefinedNetworkLabel)) {
    throw clusterError(
      'PermissionDenied',
      `label ${predefinedNetworkLabel} is for internally created predefined networks and cannot be applied by users`,
    )
  }
  const { Driver: driver = '', IPAM: ipam } = spec
  if (!drivers.has(driver) && !isPlugin)
    throw new SwarmError('NotFound', `plugin ${JSON.stringify(driver)} not found`)
  if (spec.Ingress === true && driver !== 'overlay') {
    throw clusterError('Unimplemented', 'only overlay driver is currently supported for ingress network')
  }
  const ipamDriver = ipam?.Driver ?? ''
  if (ipamDriver !== '' && ipamDriver !== 'default') {
    throw badSpec(`error during lookup of plugin ${ipamDriver}`)
  }
  validateConfigReference(spec)
  if (driver === 'overlay') validateOverlay(spec)
}

/**
 * Validates `ConfigOnly` and `ConfigFrom`. A config-only network is local to one host, so only node-local networks can
 * refer to it. Docker accepts the invalid cases and fails later on each node.
 */
function validateConfigReference({ Driver, ConfigOnly, ConfigFrom, IPAM, Options }: NetworkSpec): void {
  if (ConfigOnly === true) {
    throw badSpec(
      'a configuration-only network belongs to one host: create it on each node, without the scope swarm and without the overlay driver',
    )
  }
  if ((ConfigFrom?.Network ?? '') === '') return
  if (Driver === 'overlay') {
    throw badSpec(
      'an overlay network cannot take its configuration from a network of the host: give its options here',
    )
  }
  if ((IPAM?.Config ?? []).length > 0 || Object.keys(Options ?? {}).length > 0) {
    throw badSpec(
      'user supplied configurations are not supported if the network depends on a configuration network',
    )
  }
}

function validateOverlay({ IPAM, Options }: NetworkSpec): void {
  for (const { Subnet = '' } of IPAM?.Config ?? []) {
    const subnet = parseIpSubnet(Subnet)
    // `0.0.0.0/24` asks for any subnet of that size.
    const reserved = subnet === undefined || subnet.base === 0n ? undefined : findReservedSubnet(subnet)
    if (reserved !== undefined) {
      throw badSpec(
        `ipam configuration: subnet ${Subnet} overlaps with ${formatIpSubnet(reserved)}, which the swarm itself uses between its nodes: choose another subnet`,
      )
    }
  }
  const mtu = Options?.[mtuOption]
  if (mtu !== undefined && !(/^\d+$/.test(mtu) && Number(mtu) >= minMtu && Number(mtu) <= maxMtu))
    throw badSpec(`option ${mtuOption}: ${JSON.stringify(mtu)} is no MTU from ${minMtu} to ${maxMtu}`)
  const vxlanIds = Options?.[vxlanIdsOption]
  if (!vxlanIds) return
  for (const id of vxlanIds.split(',')) {
    if (!/^\d+$/.test(id) || Number(id) < 1 || Number(id) > lastVxlanId)
      throw badSpec(`option ${vxlanIdsOption}: ${JSON.stringify(id)} is no VXLAN id from 1 to ${lastVxlanId}`)
  }
}

/**
 * Validates a network's IPAM configs, each on its own.
 * @throws {SwarmError} InvalidArgument, listing every problem.
 * Behaviour: dockerd 28.5, ValidateIPAM.
 */
function checkIpamConfigs(configs: readonly IPAMConfig[]): void {
  const faults = configs.flatMap(findIpamFaults)
  if (faults.length === 0) return
  const lines = faults.length === 1 ? faults : faults.map((fault) => `* ${fault}`)
  throw badRequest(['invalid network config:', ...lines].join('\n'))
}

function findIpamFaults({
  Subnet = '',
  IPRange = '',
  Gateway = '',
  AuxiliaryAddresses = {},
}: IPAMConfig): string[] {
  const subnet = parseIpSubnet(Subnet)
  if (subnet === undefined) return [`invalid subnet ${Subnet}: invalid CIDR block notation`]

  const faults: string[] = []
  function report(what: string, fault: string | undefined): void {
    if (fault !== undefined) faults.push(`invalid ${what}: ${fault}`)
  }
  report(`subnet ${Subnet}`, boundaryFault(Subnet, subnet))
  if (IPRange !== '') report(`ip-range ${IPRange}`, rangeFault(IPRange, subnet))
  if (Gateway !== '') report(`gateway ${Gateway}`, addressFault(Gateway, subnet))
  for (const [name, address] of Object.entries(AuxiliaryAddresses)) {
    if (address !== '') report(`auxiliary address ${name}`, addressFault(address, subnet))
  }
  return faults
}

/** Returns an error message if the CIDR has host bits set, as in `10.0.0.5/24`. */
function boundaryFault(text: string, subnet: IpSubnet): string | undefined {
  const [address = ''] = text.split('/')
  return parseIp(address)?.value === subnet.base ? undefined : `it should be ${formatIpSubnet(subnet)}`
}

function rangeFault(text: string, subnet: IpSubnet): string | undefined {
  const range = parseIpSubnet(text)
  if (range === undefined) return 'invalid CIDR block notation'
  if (range.family !== subnet.family) return familyFault(subnet)
  const parent = `parent subnet ${formatIpSubnet(subnet)}`
  if (range.prefixLength < subnet.prefixLength) return `CIDR block is bigger than its ${parent}`
  return (
    boundaryFault(text, range) ??
    (isSubnetWithin(subnet, range) ? undefined : `${parent} doesn't contain ip-range`)
  )
}

function addressFault(text: string, subnet: IpSubnet): string | undefined {
  const address = parseIp(text)
  if (address === undefined) return 'invalid address'
  if (address.family !== subnet.family) return familyFault(subnet)
  if (isInSubnet(subnet, address)) return undefined
  return `parent subnet ${formatIpSubnet(subnet)} doesn't contain this address`
}

function familyFault({ family }: IpSubnet): string {
  return `parent subnet is an IPv${family} block`
}
