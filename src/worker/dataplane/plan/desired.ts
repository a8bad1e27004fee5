/**
 * The desired state of Skep's objects in one network namespace. It is pure data: `apply` compares it with the kernel
 * and fixes the differences.
 */
export interface DesiredNamespace extends DesiredEntries {
  /** The namespace's name in `/run/netns`, or undefined for the host's namespace. */
  readonly name: string | undefined
  /**
   * True until the managers have sent the overlay network state. Nothing is removed in the meantime, so that whatever
   * the previous skepd process set up keeps working.
   */
  readonly isIncomplete?: boolean
  /** The namespace's network devices. Excludes containers' veth pairs, which are created when a container attaches. */
  readonly links: readonly DesiredLink[]
  /**
   * More addresses, routes and other entries, in groups. `apply` skips a group that is identical (`===`) to one that it
   * applied last time. If two groups have an entry for the same destination, the newer one wins.
   */
  readonly groups?: readonly Partial<DesiredEntries>[]
  /** When an address loses or changes its owner, its conntrack entries are deleted. */
  readonly addressUse?: AddressUse
  /** Body of `table inet skep`: sets, maps and chains in the syntax of `nft`. */
  readonly nftables: string
  /**
   * The UDP destinations that the nftables rules DNAT to containers. When one is added, its existing conntrack entries
   * must be deleted, or those flows would bypass the new rule.
   */
  readonly udpDestinations?: readonly UdpDestination[]
  /** Body of the nftables `table ip skep`, which copies broadcast and multicast packets. Overlay networks only. */
  readonly broadcast?: string
  /**
   * iptables rules. Only for the host's namespace, which Skep shares with container engines and firewalls. If IP
   * forwarding is still off there, Skep sets the FORWARD policy to DROP before turning forwarding on.
   */
  readonly iptables?: readonly DesiredIptablesRule[]
}

export interface AddressUse {
  /** The subnets from which containers get their addresses. */
  readonly subnets: readonly string[]
  /** For each address in use, a token that identifies the container that has it. */
  readonly owners: ReadonlyMap<string, string>
}

/** Returns entries for `AddressUse.owners`. */
export const buildOwnerEntries = (
  owner: string,
  addresses: readonly string[],
): readonly (readonly [string, string])[] => addresses.map((address) => [address, owner])

export interface DesiredEntries {
  /** Values by key, such as `net.ipv4.ip_forward` → `1`. The key of a per-device setting contains the device's name. */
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

/** Merges the top-level addresses, routes and other entries of `desired` with those in `desired.groups`. */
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
  /** The destination address. Absent means every local address of the namespace. */
  readonly address?: string | undefined
  /** The destination port. Absent means every port. */
  readonly port?: number
}

/** A rule of the `filter` table of `iptables` and `ip6tables`. */
export interface DesiredIptablesRule {
  readonly family: 4 | 6
  readonly chain: 'INPUT' | 'OUTPUT' | 'FORWARD' | 'DOCKER-ISOLATION-STAGE-1'
  /** The rule's conditions, such as `-i docker_gwbridge`. */
  readonly match: string
  /** The rule is skipped if the host lacks its chain or this target. */
  readonly target: string
  /**
   * Puts the rule right after the jumps to Docker's chains, such as DOCKER-USER. By default, a rule goes first in its
   * chain.
   */
  readonly followsEngine?: true
}

export type DesiredLink =
  | { readonly kind: 'bridge'; readonly name: string; readonly mtu?: number }
  | {
      readonly kind: 'veth'
      readonly name: string
      readonly mac: string
      readonly mtu: number
      /** The other end, in the host's namespace. */
      readonly peer: { readonly name: string; readonly mac: string }
    }
  | {
      readonly kind: 'vxlan'
      readonly name: string
      readonly vxlanId: number
      readonly port: number
      /** The source address of the VXLAN packets that this node sends. */
      readonly local: string
      readonly mac: string
      readonly mtu: number
    }

export interface DesiredAddress {
  readonly device: string
  /** The address with its prefix length, such as `10.0.2.1/32`. */
  readonly address: string
}

export interface DesiredRoute {
  /** A prefix such as `10.0.2.12/32`, or `default`. */
  readonly destination: string
  readonly family: 4 | 6
  readonly device: string
  /** The next hop, which is treated as on-link for the device. */
  readonly via?: string
  /** The routing table's number. Defaults to the main table. */
  readonly table?: number
}

export interface DesiredNeighbour {
  readonly device: string
  readonly address: string
  readonly mac: string
}

/** A forwarding database entry: the host to which a VXLAN device sends frames for a MAC address. */
export interface DesiredForwarding {
  readonly device: string
  readonly mac: string
  readonly destination: string
}

/** A policy routing rule (`ip rule`) that matches packets by fwmark. */
export interface DesiredRule {
  readonly family: 4 | 6
  readonly priority: number
  readonly mark: number
  readonly mask: number
  readonly not?: true
  readonly action: { readonly table: number } | { readonly goto: number } | 'nop'
}
