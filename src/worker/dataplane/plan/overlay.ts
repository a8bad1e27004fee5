import { hostPrefix, isIpv6, nodeAddress, nodeAddress6, nodeMac } from '../addresses.js'
import { getNamespaceName } from '../interface.js'
import { isSwitching } from '../../../model/networks/encryption.js'
import { proxyNetwork } from '../../../model/services/sites.js'
import { isGone } from './balancing.js'
import { buildBroadcastRules } from './broadcast.js'
import { findHolders, withAddedAddresses } from './container-setup.js'
import { dropForgedSource } from './firewall.js'
import { halfClosedSeconds } from './idle-timeout.js'
import { buildRoute, type MeshPeer } from './mesh-nodes.js'
import { nftChain } from './nft.js'
import type { OverlayInput } from './overlay-input.js'
import { buildOverlayRules } from './overlay-rules.js'
import { buildUplinkEntries, buildUplinkRules, needsUplink } from './overlay-uplink.js'
import { planPeerRoutes, type RemoteEndpoint } from './peer-routes.js'
import { buildProxyNetworkRules } from './proxy-network.js'
import { chooseDestination, chooseSource, hasIpv6, computeMtu, usesTunnel } from './underlay.js'
import { overlayDevice, buildVxlanReceiverRules } from './vxlan-senders.js'
import { buildOwnerEntries, type DesiredNamespace } from './desired.js'

/** The bridge that holds the network's gateway addresses and the services' virtual IPs. */
const gatewayDevice = 'gw0'

/**
 * Returns the desired state of an overlay network's namespace on this node. The namespace is a router, not a bridge. It
 * has one route for each container: through a veth pair to a local one, and through the VXLAN device to a remote one.
 * Its nftables rules load-balance the services' virtual IPs.
 */
export function planOverlay(input: OverlayInput): DesiredNamespace {
  const { network, services, gateway } = input
  const ipv6 = input.ipv6 && hasIpv6(network)
  const usable = (address: string) => ipv6 || !isIpv6(address)
  const subnets = network.subnets.map(({ subnet }) => subnet).filter(usable)
  const gateways = network.subnets.map(({ gateway }) => gateway).filter(usable)
  const virtualIps = [...services.values()].flatMap((service) => service.virtualIps).filter(usable)
  const holders = findHolders(input, input.local, input.setups ?? new Map())
  const withAdded = { ...input, local: withAddedAddresses(network, input.local, holders) }
  const local = withAdded.local.flatMap(({ device, mac, addresses }) =>
    addresses.filter(usable).map((address) => ({ device, mac, address })),
  )
  const remote = remoteEndpoints(input)
  const throughPeers = planPeerRoutes(input, holders, remote)
  const between = planVxlan(input, remote, usable)
  const { nftables, udpDestinations } = buildOverlayRules(input, gateways, usable)
  const isForProxies = network.id === proxyNetwork.id
  const filters = [
    buildSourceFilter(throughPeers.exemptions),
    ...throughPeers.chains,
    invalidFilter,
    noUdpServer,
    isIpv6(input.underlay.address) && isSwitching(input.underlay.encryption) ? noRouteYet : noContainer,
    ...(isForProxies ? buildProxyNetworkRules([...input.endpoints.values()], input) : []),
    ...(isForProxies || gateway === undefined ? [] : buildUplinkRules(withAdded, gateway, gateways)),
  ]
  const uplink =
    gateway !== undefined && needsUplink(input) ? buildUplinkEntries(withAdded, gateway, usable) : undefined
  const hasDefaultRoute = (family: 4 | 6) =>
    uplink?.routes.some((route) => route.destination === 'default' && route.family === family) === true
  const hasListeners = input.local.length > 1 && !isForProxies
  return {
    name: getNamespaceName(network.id),
    links: [{ kind: 'bridge', name: gatewayDevice }, ...between.links],
    sysctls: { ...routing4, ...(ipv6 && routing6), ...uplink?.sysctls },
    addresses: [
      ...[...gateways, ...virtualIps].map((address) => ({
        device: gatewayDevice,
        address: hostPrefix(address),
      })),
      // Each veth gets the gateway addresses too. With IPv6, and with IPv4 on some hosts, a device responds to
      // neighbour lookups only for its own addresses.
      ...input.local.flatMap(({ device }) =>
        gateways.map((address) => ({ device, address: hostPrefix(address) })),
      ),
    ],
    routes: [
      ...local.map(({ address, device }) => buildRoute(address, device)),
      ...between.routes,
      ...throughPeers.routes,
      ...(uplink?.routes ?? []),
      // `noContainer` refuses whatever these routes get.
      ...(uplink === undefined ? [] : subnets.map((subnet) => buildRoute(subnet, gatewayDevice))),
      ...(ipv6 ? ([4, 6] as const) : ([4] as const))
        .filter((family) => !hasDefaultRoute(family))
        .map((family) => ({ destination: 'default', family, device: gatewayDevice })),
    ],
    neighbours: [...local, ...between.neighbours, ...(uplink?.neighbours ?? [])],
    forwarding: between.forwarding,
    rules: throughPeers.rules,
    nftables: [
      nftables,
      ...filters,
      ...buildVxlanReceiverRules(overlayDevice, network, between.peers, input.underlay.encryption),
    ].join(''),
    udpDestinations,
    addressUse: {
      subnets,
      owners: new Map([
        ...buildOwnerEntries(gatewayDevice, gateways),
        ...remote.flatMap(({ endpoint }) =>
          buildOwnerEntries(endpoint.id, endpoint.addresses.filter(usable)),
        ),
        ...local.flatMap(({ device, address }) => buildOwnerEntries(device, [address])),
      ]),
    },
    ...(input.broadcast === true && { broadcast: hasListeners ? buildBroadcastRules(input.local) : '' }),
  }
}

const buildSourceFilter = (exemptions: readonly string[]) =>
  nftChain('sk_filter-addresses', [
    // Run this chain before the one from `buildBroadcastRules`, so that spoofed packets are dropped rather than broadcast.
    'type filter hook prerouting priority -460; policy accept;',
    ...exemptions,
    `iifname != "${overlayDevice}" ${dropForgedSource}`,
  ])

/**
 * Drops TCP packets that conntrack finds invalid. Such a packet would reach the client untranslated, and the client
 * would respond with a reset that ends the connection.
 */
const invalidFilter = nftChain('sk_drop-invalid', [
  'type filter hook forward priority 2; policy accept;',
  'meta l4proto tcp ct state invalid drop',
])

/**
 * Refuses UDP for a virtual IP without containers. The kernel would send the same error, but would keep a conntrack
 * entry, with which the sender would bypass the service's first container.
 */
const noUdpServer = nftChain('sk_no-udp-server', [
  'type filter hook input priority 0; policy accept;',
  'meta l4proto udp meta pkttype host reject',
])

/**
 * Rejects packets for addresses without a container, which the routes to `gatewayDevice` bring here. An open TCP connection
 * ignores ICMP errors, so it gets a reset instead. A connection that still has its conntrack entry gets no reset,
 * because its route may be missing only briefly, during a repair.
 */
const noContainer = nftChain('sk_no-container', [
  'type filter hook forward priority -1; policy accept;',
  `oifname != "${gatewayDevice}" accept`,
  'ct state new,invalid tcp flags & syn == 0 reject with tcp reset',
  'reject with icmpx type no-route',
])

/**
 * Replaces `noContainer` while the swarm turns encryption on or off. On a node with an IPv6 address, that recreates the
 * VXLAN device, so its routes are missing for a moment. This chain drops packets instead of rejecting them, because a
 * client retransmits after a drop, but gives up after a rejection.
 */
const noRouteYet = nftChain('sk_no-container', [
  'type filter hook forward priority -1; policy accept;',
  `oifname "${gatewayDevice}" drop`,
])

/** The sysctls that make one of Skep's namespaces a router. */
export const routing4 = {
  'net.netfilter.nf_conntrack_tcp_timeout_close_wait': String(halfClosedSeconds),
  'net.ipv4.ip_forward': '1',
  'net.ipv4.conf.all.rp_filter': '0',
  'net.ipv4.conf.default.rp_filter': '0',
  'net.ipv4.conf.all.send_redirects': '0',
  'net.ipv4.conf.default.send_redirects': '0',
}

export const routing6 = {
  'net.ipv6.conf.all.forwarding': '1',
  'net.ipv6.conf.all.accept_dad': '0',
  'net.ipv6.conf.default.accept_dad': '0',
}

/** Returns the VXLAN device, and the entries that route through it to containers on other nodes. */
function planVxlan(
  input: OverlayInput,
  remote: readonly RemoteEndpoint[],
  usable: (address: string) => boolean,
): Pick<DesiredNamespace, 'links' | 'routes' | 'neighbours' | 'forwarding'> & {
  readonly peers: readonly MeshPeer[]
} {
  const { network, nodes, nodeId, port, underlay } = input
  const self = nodeId === undefined ? undefined : nodes.get(nodeId)
  // The managers assign each node an index, from which its VXLAN MAC address is derived. Until we have received ours,
  // we cannot create the VXLAN device.
  if (self === undefined) return { peers: [], links: [], routes: [], neighbours: [], forwarding: [] }
  const local = chooseSource(network, self, underlay)
  const peers = [...new Set(remote.map(({ node }) => node))]
    .map((node) => ({
      index: node.index,
      destination: chooseDestination(node, usesTunnel(network, underlay)),
    }))
    // A VXLAN device can reach only peers in the IP family of its own address.
    .filter(({ destination }) => isIpv6(destination) === isIpv6(local))
  return {
    peers,
    links: [
      {
        kind: 'vxlan',
        name: overlayDevice,
        vxlanId: network.vxlanId,
        port,
        local,
        mac: nodeMac(self.index),
        mtu: computeMtu(network, underlay),
      },
    ],
    routes: remote.flatMap(({ endpoint, node: { index } }) =>
      endpoint.addresses
        .filter(usable)
        .map((address) =>
          buildRoute(address, overlayDevice, isIpv6(address) ? nodeAddress6(index) : nodeAddress(index)),
        ),
    ),
    neighbours: peers.flatMap(({ index }) =>
      [nodeAddress(index), nodeAddress6(index)]
        .filter(usable)
        .map((address) => ({ device: overlayDevice, address, mac: nodeMac(index) })),
    ),
    forwarding: peers.map(({ index, destination }) => ({
      device: overlayDevice,
      mac: nodeMac(index),
      destination,
    })),
  }
}

/**
 * Returns the network's containers on other nodes, ignoring simulated nodes. If a remote container is listed with an
 * address that a local container now has, that entry is stale and is skipped.
 */
function remoteEndpoints(input: OverlayInput): readonly RemoteEndpoint[] {
  const { endpoints, nodes, nodeId, local, silent, lacksProbes } = input
  const here = new Set(local.flatMap(({ addresses }) => addresses))
  return [...endpoints.values()].flatMap((endpoint) => {
    const node = nodes.get(endpoint.nodeId)
    if (node === undefined || node.id === nodeId || node.simulated === true) return []
    if (isGone(endpoint, lacksProbes === true ? undefined : silent)) return []
    return endpoint.addresses.some((address) => here.has(address)) ? [] : [{ endpoint, node }]
  })
}
