import { isDeepStrictEqual } from 'node:util'
import { splitSubnet, isIpv6 } from '../addresses.js'
import { withPrefixLength, type Gateway, type GatewaySubnet } from '../gateway.js'
import {
  emptyNamespace,
  buildOwnerEntries,
  type DesiredIptablesRule,
  type DesiredNamespace,
} from './desired.js'
import { getFamily } from './families.js'
import { buildFirewallPortChains, buildFirewallPortMaps } from './firewall-ports.js'
import { buildHostFirewall, tunnelFirewall } from './firewall.js'
import { buildHostAccessRules, keepHostSource } from './host-access-rules.js'
import { buildLoopbackRules } from './loopback.js'
import { buildRoute } from './mesh-nodes.js'
import { listRouters, type MeshInput } from './mesh.js'
import { nftChain } from './nft.js'
import { buildPublishedRules, publishedUdp } from './published-rules.js'
import { claimKey, type ReservedPorts, type PublishedPort } from './published.js'
import { memoize } from '../../../env/memoize.js'
import { uplinkMac } from './uplink.js'
import { buildVxlanSenderRules } from './vxlan-senders.js'

export interface HostInput extends Pick<MeshInput, 'tables' | 'underlay' | 'idleTimeouts' | 'hostAccess'> {
  /** Undefined until the engine has a gateway network. */
  readonly gateway: Gateway | undefined
  readonly ports: readonly PublishedPort[]
  readonly reserved: ReservedPorts
  /** The result of `listProjectPorts`. */
  readonly projectPorts?: readonly PublishedPort[]
}

/**
 * Returns the desired state of the host's namespace. The host masquerades containers' outgoing traffic, and DNATs
 * published ports. A port in host mode leads straight to its container. A port of the routing mesh leads to the gateway
 * namespace (at the address `router`), which chooses the container.
 *
 * The host's firewall and servers see the same interface and addresses as in Docker's swarm mode.
 */
export function planHost({
  tables,
  underlay,
  gateway,
  ports,
  reserved,
  idleTimeouts,
  hostAccess = [],
  projectPorts = [],
}: HostInput): DesiredNamespace {
  const betweenNodes = [
    tunnelFirewall,
    ...(tables === undefined ? [] : buildVxlanSenderRules(tables, underlay)),
  ]
  if (gateway === undefined)
    return { ...emptyNamespace, nftables: betweenNodes.join(''), iptables: tunnelRules }
  const { device, subnets } = gateway
  const translated = buildHostView(ports, gateway)
  const owners = new Map(subnets.flatMap(({ router }) => buildOwnerEntries(device, [router])))
  // When the owner of an address changes, its conntrack entries are deleted. Use a container's host-mode ports as the
  // owner, because the host's entries stay valid for a new container with the same address and ports.
  for (const port of ports.filter(({ isHostMode }) => isHostMode))
    for (const target of port.targets)
      owners.set(target, `${owners.get(target) ?? ''}${claimKey(port)}:${port.targetPort} `)
  return {
    ...emptyNamespace,
    sysctls: {
      'net.ipv4.ip_forward': '1',
      // `ip_forward` stays 1 if someone switches forwarding off for one device, or for all new ones.
      [`net.ipv4.conf.${device}.forwarding`]: '1',
      // Otherwise a container could reach the host's services on 127.0.0.1.
      [`net.ipv4.conf.${device}.route_localnet`]: '0',
      ...(subnets.length > 1 && { 'net.ipv6.conf.all.forwarding': '1' }),
    },
    // Servers such as PostgreSQL (`samenet`) derive their allow lists from the prefix length.
    addresses: [...subnets, ...hostAccess].map(({ subnet, gateway }) => ({
      device,
      address: withPrefixLength(subnet, gateway),
    })),
    routes: subnets.flatMap(({ subnet, router }) =>
      splitSubnet(subnet).map((destination) => buildRoute(destination, device, router)),
    ),
    neighbours: subnets.map(({ router }) => ({ device, address: router, mac: uplinkMac })),
    addressUse: { subnets: subnets.map(({ subnet }) => subnet), owners },
    nftables: [
      portRules(translated, reserved, gateway, idleTimeouts),
      ...firewallPortMaps(translated, reserved),
      ...buildHostAccessRules(hostAccess, projectPorts, gateway),
      translationRules(gateway),
      ...betweenNodes,
    ].join(''),
    udpDestinations: publishedUdp(translated, reserved),
    iptables: [
      ...tunnelRules,
      ...subnets.flatMap(({ subnet }) => forwardRules(isIpv6(subnet) ? 6 : 4, device)),
    ],
  }
}

/**
 * Whether the host needs the same sockets and rules for both lists. That is usually the case when a task starts or
 * stops, because the host does not know the containers behind the routing mesh.
 */
export const areSameForHost = (
  a: readonly PublishedPort[],
  b: readonly PublishedPort[],
  gateway: Gateway,
): boolean => isDeepStrictEqual(buildHostView(a, gateway), buildHostView(b, gateway))

const buildHostView = memoize((ports: readonly PublishedPort[], gateway: Gateway) =>
  ports.map((port) => (port.isHostMode ? port : towardsRouter(port, gateway))),
)

const portRules = memoize(buildPublishedRules)
const firewallPortMaps = memoize(buildFirewallPortMaps)

/** Returns the host's view of a port of the routing mesh: it leads to the same port of the gateway namespace. */
const towardsRouter = memoize(
  ({ ownPorts: _ofTasks, ...port }: PublishedPort, gateway: Gateway): PublishedPort => ({
    ...port,
    targets: listRouters(gateway, port.targets),
    targetPort: port.port,
  }),
)

/** Returns the chains that depend only on the gateway network. */
const translationRules = memoize((gateway: Gateway): string =>
  [
    nftChain('sk_pre', [
      'type nat hook prerouting priority -105; policy accept;',
      'jump sk_filter-loopback',
      'fib daddr type local meta l4proto . th dport vmap @sk_published',
    ]),
    nftChain('sk_out', [
      'type nat hook output priority -105; policy accept;',
      // No DNAT for ::1, because such packets cannot leave the loopback device. The IPv6 proxy gets them.
      'ip6 daddr ::1 return',
      'fib daddr type local meta l4proto . th dport vmap @sk_published',
    ]),
    nftChain('sk_post', [
      // Runs after iptables, so that the user's own SNAT rules win.
      'type nat hook postrouting priority 101; policy accept;',
      keepHostSource(gateway),
      ...gateway.subnets.flatMap((subnet) => sourceRules(gateway.device, subnet)),
    ]),
    nftChain('sk_in', [
      'type filter hook input priority -4; policy accept;',
      'ct state established,related accept',
      'meta l4proto . th dport vmap @sk_refused',
    ]),
    ...buildLoopbackRules(gateway),
    ...buildFirewallPortChains(gateway),
    ...buildHostFirewall(gateway),
  ].join(''),
)

function sourceRules(device: string, { subnet, gateway, source }: GatewaySubnet): readonly string[] {
  const { ip, nfproto } = getFamily(subnet)
  const leaving = `${ip} saddr ${subnet} oifname != "${device}"`
  return [
    // Hairpin NAT, for a container or the host itself that connects to a published port. Replies would otherwise bypass
    // the host's translation.
    ...[`${ip} saddr ${subnet}`, `meta nfproto ${nfproto} fib saddr type local`].map(
      (client) => `oifname "${device}" ct status dnat ${client} snat ${ip} to ${gateway}`,
    ),
    ...(source === 'unchanged'
      ? []
      : [`${leaving} ${source === 'masquerade' ? source : `snat ${ip} to ${source.address}`}`]),
  ]
}

/**
 * Accepts the traffic inside the tunnel, because users have no rules for its addresses. The firewall has already
 * checked the encrypted packets, and Skep's own rules let only VXLAN through.
 */
const tunnelRules: readonly DesiredIptablesRule[] = [
  { family: 4, chain: 'INPUT', match: '-i skwg+', target: 'ACCEPT' },
  { family: 4, chain: 'OUTPUT', match: '-o skwg+', target: 'ACCEPT' },
]

/**
 * Returns the iptables rules that accept the containers' traffic, after DOCKER-USER has seen it.
 *
 * Up to Docker 28, a jump to Docker's isolation chain keeps containers out of its bridge networks. The jump is in two
 * chains, because neither is reliable alone: in FORWARD, Docker 20.10 inserts the rules for each new network above
 * ours, and it flushes DOCKER-ISOLATION-STAGE-1 on startup. Docker 29 has neither chain, and drops such packets itself.
 */
const forwardRules = (family: 4 | 6, device: string): readonly DesiredIptablesRule[] => [
  ...(['FORWARD', 'DOCKER-ISOLATION-STAGE-1'] as const).map((chain) => ({
    family,
    chain,
    match: `-i ${device} -m conntrack ! --ctstate RELATED,ESTABLISHED,DNAT`,
    target: 'DOCKER-ISOLATION-STAGE-2',
  })),
  ...['-i', '-o'].map(
    (side) =>
      ({
        family,
        chain: 'FORWARD',
        match: `${side} ${device}`,
        target: 'ACCEPT',
        followsEngine: true,
      }) as const,
  ),
]
