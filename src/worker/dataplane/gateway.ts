import { formatIp, parseIp, parseIpSubnet, withoutPrefix } from '../../model/networks/ip.js'
import { isIpv6, minIpv6Mtu } from './addresses.js'

/**
 * Parses the settings of the gateway network, `docker_gwbridge`, which connects this node's containers to the host.
 * Skep implements it without a bridge: containers connect to a network namespace of Skep's (the gateway namespace), and
 * one veth pair leads from there to the host.
 */

/** Docker attaches a container to the network with this name if none of its other networks has a gateway. */
export const gatewayNetworkName = 'docker_gwbridge'

/** The settings of `docker_gwbridge`, as the user or the engine chose them, with the field names of Docker's API. */
export interface GatewaySettings {
  readonly Config: readonly GatewayRange[]
  /** The options of Docker's bridge driver. */
  readonly Options: Readonly<Record<string, string>>
  readonly Labels: Readonly<Record<string, string>>
  readonly Internal: boolean
}

export interface GatewayRange {
  readonly Subnet: string
  readonly Gateway?: string
  readonly IPRange?: string
  readonly AuxiliaryAddresses?: Readonly<Record<string, string>>
}

/** The network through which this node's containers reach the host, and through the host the outside. */
export interface Gateway {
  readonly settings: GatewaySettings
  /** The host's interface. Its peer is `uplinkDevice` in the gateway namespace. */
  readonly device: string
  readonly mtu: number
  /** IPv4 first. The IPv6 subnet is missing if the network has none, or if its MTU is too small for IPv6. */
  readonly subnets: readonly [GatewaySubnet, ...GatewaySubnet[]]
  /** Whether containers may connect to each other at their addresses in this network. */
  readonly connectsContainers: boolean
  /** The host's address for host-mode ports that specify no address. Absent means all addresses. */
  readonly bindAddress?: string
}

export interface GatewaySubnet {
  readonly subnet: string
  /** The host's address, without prefix length. */
  readonly gateway: string
  /** The address of the gateway namespace, without prefix length. */
  readonly router: string
  /**
   * The source address of packets that leave the host: the address of the outgoing interface (`masquerade`), a fixed
   * address, or the container's own (`unchanged`).
   */
  readonly source: 'masquerade' | { readonly address: string } | 'unchanged'
}

const bridgeOption = (name: string) => `com.docker.network.bridge.${name}`

/**
 * Interprets the settings of `docker_gwbridge` as Docker's bridge driver does.
 * @throws {RangeError} if they have no IPv4 subnet.
 */
export function parseGateway(settings: GatewaySettings): Gateway {
  const { Config, Options } = settings
  // Podman stores Docker's option as `mtu`.
  const mtu = Number(Options['com.docker.network.driver.mtu'] ?? Options['mtu']) || 1500
  const range4 = Config.find(({ Subnet }) => !isIpv6(Subnet))
  const range6 = mtu < minIpv6Mtu ? undefined : Config.find(({ Subnet }) => isIpv6(Subnet))
  if (range4 === undefined) throw new RangeError(`${gatewayNetworkName} has no IPv4 subnet`)
  const subnet4 = parseGatewaySubnet(range4, Options)
  const name = Options[bridgeOption('name')] ?? ''
  const bindAddress = Options[bridgeOption('host_binding_ipv4')] ?? ''
  return {
    settings,
    // Accept only a simple name, because it becomes part of sysctl keys and firewall rules.
    device: /^\w[\w-]{0,14}$/.test(name) ? name : gatewayNetworkName,
    mtu,
    subnets: range6 === undefined ? [subnet4] : [subnet4, parseGatewaySubnet(range6, Options)],
    connectsContainers: /^(1|t|true)$/i.test(Options[bridgeOption('enable_icc')] ?? ''),
    ...(parseIp(bindAddress) !== undefined && bindAddress !== '0.0.0.0' && { bindAddress }),
  }
}

function parseGatewaySubnet(range: GatewayRange, options: GatewaySettings['Options']): GatewaySubnet {
  const { Subnet: subnet, Gateway: given = '', AuxiliaryAddresses = {} } = range
  const family = isIpv6(subnet) ? 6 : 4
  const gateway = withoutPrefix(given) || offsetAddress(subnet, 1)
  // The gateway namespace gets the lowest address that is not taken.
  const taken = [gateway, ...Object.values(AuxiliaryAddresses)].map((address) => parseIp(address)?.value)
  let offset = 1
  while (taken.includes(parseIp(offsetAddress(subnet, offset))?.value)) offset++
  const address = options[`com.docker.network.host_ipv${family}`] ?? ''
  const isUnchanged =
    /^(0|f|false)$/i.test(options[bridgeOption('enable_ip_masquerade')] ?? '') ||
    options[bridgeOption(`gateway_mode_ipv${family}`)] === 'routed'
  const translated = parseIp(address)?.family === family ? { address } : 'masquerade'
  return {
    subnet,
    gateway,
    router: offsetAddress(subnet, offset),
    source: isUnchanged ? 'unchanged' : translated,
  }
}

/**
 * Returns the address at `offset` from the start of a subnet.
 * @throws {RangeError} if the subnet is malformed.
 */
export function offsetAddress(text: string, offset: number): string {
  const subnet = parseIpSubnet(text)
  if (subnet === undefined) throw new RangeError(`${text} is not a subnet`)
  return formatIp({ family: subnet.family, value: subnet.base + BigInt(offset) })
}

/** Appends the prefix length of `subnet` to an address. */
export const withPrefixLength = (subnet: string, address: string): string => subnet.replace(/^[^/]+/, address)
