/**
 * Our part of one network namespace of the host, as it should be. Pure data: `apply` compares it with the kernel and
 * changes the differences.
 */
export interface DesiredNamespace extends DesiredEntries {
  /** Name below `/run/netns`; undefined: the host's own. */
  readonly name: string | undefined
  /** No manager has sent tables yet: the kernel keeps what an earlier skepd made by them. */
  readonly isIncomplete?: boolean
  /** Devices that belong to the network itself. Veth pairs of containers are made when they are attached. */
  readonly links: readonly DesiredLink[]
  /**
   * More entries. `apply` skips a group that is the same object as in the last plan. If two groups have an entry for the
   * same destination, the newer one counts.
   */
  readonly groups?: readonly Partial<DesiredEntries>[]
  /** Addresses of containers that `nftables` may lead connections to. These connections must end with the container. */
  readonly targets?: readonly string[]
  /** Body of `table inet skep`: sets, maps and chains in the syntax of `nft`. */
  readonly nftables: string
  /** Where `nftables` sends UDP flows on to containers. Flows that began before the rules must start again. */
  readonly udpDestinations?: readonly UdpDestination[]
  /** The same for flows that `nftables` sends through the IPv6 proxy. */
  readonly proxied?: readonly ProxiedPort[]
  /** Body of `table ip skep`. Only for overlay networks. */
  readonly broadcast?: string
  /**
   * Only for the host's namespace, which is shared with engines and firewalls. Where they had not turned on forwarding
   * (`net.ipv4.ip_forward`, `net.ipv6.conf.all.forwarding`), the chain FORWARD gets the policy DROP before that happens.
   */
  readonly iptables?: readonly DesiredIptablesRule[]
}

export interface DesiredEntries {
  /** `net.ipv4.ip_forward` → `1`. Of a device, its name is part of the key. */
  readonly sysctls: Readonly<Record<string, string>>
  readonly addresses: readonly DesiredAddress[]
  readonly routes: readonly DesiredRoute[]
  readonly neighbours: readonly DesiredNeighbour[]
  readonly forwarding: readonly DesiredForwarding[]
  readonly rules: readonly DesiredRule[]
}

export const emptyNamespace: DesiredNamespace = {
  name: undefined,
  links: [],
  sysctls: {},
  addresses: [],
  routes: [],
  neighbours: [],
  forwarding: [],
  rules: [],
  nftables: '',
}

/** The entries of a plan together with those of its groups. */
export function allEntries(desired: DesiredNamespace): DesiredEntries {
  const all = [desired, ...(desired.groups ?? [])]
  return {
    sysctls: Object.fromEntries(all.flatMap(({ sysctls = {} }) => Object.entries(sysctls))),
    addresses: all.flatMap(({ addresses = [] }) => addresses),
    routes: all.flatMap(({ routes = [] }) => routes),
    neighbours: all.flatMap(({ neighbours = [] }) => neighbours),
    forwarding: all.flatMap(({ forwarding = [] }) => forwarding),
    rules: all.flatMap(({ rules = [] }) => rules),
  }
}

export interface UdpDestination {
  readonly family: 'ipv4' | 'ipv6'
  /** Absent: every address of the namespace. */
  readonly address?: string
  /** Absent: every port. */
  readonly port?: number
}

/** A port on which a container of this node listens only for IPv4. */
export interface ProxiedPort {
  readonly protocol: 'tcp' | 'udp'
  /** IPv6 address of the container's gateway endpoint. */
  readonly address: string
  readonly port: number
  /** Port of `gatewayAddress6` that takes its IPv6 clients. */
  readonly proxyPort: number
}

/** A rule of the `filter` table of `iptables` and `ip6tables`. */
export interface DesiredIptablesRule {
  readonly family: 4 | 6
  readonly chain: 'INPUT' | 'FORWARD' | 'DOCKER-ISOLATION-STAGE-1'
  /** `first`: before the rules of others, so that none of them can refuse. `last`: whatever they refuse stays refused. */
  readonly position: 'first' | 'last'
  /** `-i skg+ -j ACCEPT`. The rule is left out if the host lacks its chain or its target. */
  readonly rule: string
}

export type DesiredLink =
  | { readonly kind: 'bridge'; readonly name: string; readonly mtu?: number }
  | {
      readonly kind: 'vxlan'
      readonly name: string
      readonly vxlanId: number
      readonly port: number
      /** Address of this node that packets are sent from. */
      readonly local: string
      readonly mac: string
      readonly mtu: number
    }

export interface DesiredAddress {
  readonly device: string
  /** With its prefix: `10.0.2.1/32`. */
  readonly address: string
}

export interface DesiredRoute {
  /** `10.0.2.12/32`, or `default`. */
  readonly destination: string
  readonly family: 4 | 6
  readonly device: string
  /** Next hop, reached directly on the device. */
  readonly via?: string
  /** Default: the main table. */
  readonly table?: number
}

export interface DesiredNeighbour {
  readonly device: string
  readonly address: string
  readonly mac: string
}

/** Where a VXLAN device sends frames for a hardware address. */
export interface DesiredForwarding {
  readonly device: string
  readonly mac: string
  readonly destination: string
}

/** A routing rule for packets with a mark. */
export interface DesiredRule {
  readonly family: 4 | 6
  readonly priority: number
  readonly mark: number
  readonly mask: number
  readonly not?: true
  readonly action: { readonly table: number } | { readonly goto: number } | 'nop'
}
