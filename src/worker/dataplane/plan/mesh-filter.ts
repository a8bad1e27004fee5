import {
  dockerGateway,
  isIpv6,
  gatewayAddress,
  gatewayAddress6,
  gatewaySubnet,
  gatewaySubnet6,
  nodeAddress,
  nodeAddress6,
  nodeMac,
} from '../addresses.js'
import type { DataPathNode } from '../../../model/data-path.js'
import { byFamily, families } from './families.js'
import { idleRules } from './idle-timeout.js'
import { loopbackRules } from './loopback.js'
import { entryMark, isEntryMark } from './mesh-replies.js'
import { isLocalTask, type Mesh, type MeshPeer, type MeshTask } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import { proxyRules } from './proxy-rules.js'
import { hiddenClientMark, publishedRules, publishedTimeouts } from './published-rules.js'
import type { HeldPorts, PublishedPort } from './published.js'
import { remember } from './remember.js'
import type { ProxiedPort } from './desired.js'

export interface MeshRulesInput {
  readonly mesh: Mesh | undefined
  readonly ports: readonly PublishedPort[]
  readonly held: HeldPorts
  readonly proxied: readonly ProxiedPort[]
  readonly isDockerGatewayFree: boolean
}

const largestHeaders = 60

/** Returns the nftables rules for traffic to published ports, and for outbound traffic from containers. */
export function meshRules(input: MeshRulesInput): string {
  const { mesh, ports, held, proxied } = input
  const tasks = mesh?.tasks ?? []
  const here = tasks.filter(isLocalTask).map((task) => localTranslations(task))
  const serves = here.some(({ ip, ip6 }) => ip.length + ip6.length > 0)
  const returning = tasks.filter((task) => !isLocalTask(task)).map((task) => hairpinPairs(task))
  return [
    ...new Set([...publishedTimeouts(ports), ...idleTasks(mesh).map(({ object }) => object)]),
    publishedRules(ports, held, proxied),
    ...proxyRules(proxied, mesh),
    ...families.map(({ ip, name, type }) =>
      nftMap(
        name('sk_here'),
        `${type} : ${type}`,
        here.flatMap((one) => one[ip]),
      ),
    ),
    ...families.map(({ ip, name, type }) =>
      nftSet(
        name('sk_returning'),
        `${type} . ${type}`,
        returning.flatMap((one) => one[ip]),
      ),
    ),
    entriesMap(serves && mesh !== undefined ? mesh.peers : []),
    nftChain('sk_raw', [
      'type filter hook prerouting priority -300; policy accept;',
      // Gives each entry node (the node that the client connected to) its own conntrack zone, because the same client
      // address and port may arrive through two of them. The zone is the last two bytes of the node's MAC address.
      'iifname "skmesh" ct original zone set @ll,80,16',
    ]),
    nftChain('sk_entry', [
      'type filter hook prerouting priority -150; policy accept;',
      'iifname "skmesh" ct state new ct mark set ether saddr map @sk_entries',
      // Marks the packet so that it passes firewalld's reverse path check, which runs next.
      `iifname "skmesh" ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
    nftChain('sk_answer', [
      'type filter hook prerouting priority 20; policy accept;',
      `iifname "skmesh" meta mark ${isEntryMark} meta mark set 0`,
      `iifname "skg*" ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
    nftChain('sk_tunnel', [
      'type filter hook postrouting priority 110; policy accept;',
      // Clear the mark, or the outer VXLAN packet would inherit it and be routed back into `skmesh`.
      `oifname "skmesh" meta mark ${isEntryMark} meta mark set 0`,
    ]),
    nftChain('sk_pre', [
      'type nat hook prerouting priority -105; policy accept;',
      ...idleTasks(mesh).map(({ rule }) => rule),
      'iifname "skmesh" dnat ip to ip daddr map @sk_here',
      'iifname "skmesh" dnat ip6 to ip6 daddr map @sk_here6',
      'iifname "skmesh" return',
      'jump sk_guard-loopback',
      'fib daddr type local meta l4proto . th dport vmap @sk_published',
      ...(input.isDockerGatewayFree ? dockerGatewayRules : []),
    ]),
    nftChain('sk_out', [
      'type nat hook output priority -105; policy accept;',
      // No DNAT for ::1, because such packets cannot leave the loopback device. skepd proxies these connections itself.
      'ip6 daddr ::1 return',
      'fib daddr type local meta l4proto . th dport vmap @sk_published',
    ]),
    nftChain('sk_forw', [
      'type filter hook forward priority -1; policy accept;',
      'oifname "skmesh" tcp flags syn / syn,rst tcp option maxseg size set rt mtu',
      ...(mesh === undefined
        ? []
        : [
            `iifname "skmesh" tcp flags syn / syn,rst tcp option maxseg size set ${mesh.link.mtu - largestHeaders}`,
          ]),
    ]),
    nftChain('sk_post', [
      'type nat hook postrouting priority 95; policy accept;',
      'iifname "skmesh" return',
      'oifname { "skg*", "skmesh" } ct status dnat goto sk_source',
      'iifname "skg*" oifname != { "skg*", "skmesh" } masquerade',
    ]),
    nftChain('sk_source', sourceRules(mesh?.self)),
    nftChain('sk_in', [
      'type filter hook input priority -4; policy accept;',
      'ct state established,related accept',
      'meta l4proto . th dport vmap @sk_refused',
    ]),
    ...loopbackRules,
  ].join('')
}

/**
 * Rules that let containers reach the host and its published ports through the gateway IP address that Docker's
 * `docker_gwbridge` normally has.
 */
const dockerGatewayRules = ['meta l4proto . th dport vmap @sk_published', `dnat ip to ${gatewayAddress}`].map(
  (action) => `iifname "skg*" ip daddr ${dockerGateway} ${action}`,
)

const entriesMap = remember((peers: readonly MeshPeer[]) =>
  nftMap(
    'sk_entries',
    'ether_addr : mark',
    peers.map(({ index }) => `${nodeMac(index)} : ${hex(entryMark(index))}`),
  ),
)

const hex = (value: number) => `0x${value.toString(16)}`

/**
 * Returns a local task's entries for the nftables DNAT map. Each one translates the task's routing mesh address to the
 * address of its gateway interface, which connects the container to the host.
 */
const localTranslations = remember(({ addresses, gatewayEndpoint }: MeshTask) =>
  byFamily(
    addresses.flatMap((address) => {
      const own = gatewayEndpoint?.addresses.find((other) => isIpv6(other) === isIpv6(address))
      return own === undefined ? [] : [`${address} : ${own}`]
    }),
  ),
)

/**
 * Returns the (client, task) address pairs that identify hairpin connections: node A connects to a published port on
 * this node, which forwards it to a task back on node A. These need SNAT, or the replies would bypass this node.
 */
const hairpinPairs = remember(({ addresses, node }: MeshTask) =>
  byFamily(
    [node.addr, ...(node.otherAddrs ?? [])].flatMap((client) =>
      addresses
        .filter((address) => isIpv6(address) === isIpv6(client))
        .map((address) => `${client} . ${address}`),
    ),
  ),
)

/** Returns the SNAT rules for connections to published ports whose replies would otherwise bypass this node. */
function sourceRules(self: DataPathNode | undefined): readonly string[] {
  const own = self === undefined ? gatewayAddress : nodeAddress(self.index)
  const own6 = self === undefined ? gatewayAddress6 : nodeAddress6(self.index)
  return [
    `meta nfproto ipv4 fib saddr type local snat ip to ${own}`,
    `ip saddr ${gatewaySubnet} snat ip to ${own}`,
    `oifname "skmesh" ip saddr . ip daddr @sk_returning snat ip to ${own}`,
    `meta nfproto ipv4 ct mark ${hiddenClientMark} snat ip to ${own}`,
    `meta nfproto ipv6 fib saddr type local snat ip6 to ${own6}`,
    `ip6 saddr ${gatewaySubnet6} snat ip6 to ${own6}`,
    `oifname "skmesh" ip6 saddr . ip6 daddr @sk_returning6 snat ip6 to ${own6}`,
    `meta nfproto ipv6 ct mark ${hiddenClientMark} snat ip6 to ${own6}`,
  ]
}

/**
 * Returns the rules that set conntrack idle timeouts for routing mesh connections to this node's tasks. The node that
 * accepted the client's connection sets its own timeouts, in the nftables chain of the published port.
 */
function idleTasks(mesh: Mesh | undefined) {
  return (mesh?.tasks ?? [])
    .filter((task) => isLocalTask(task) && task.idleMs !== undefined)
    .flatMap(({ addresses, idleMs }) => idleRules(idleMs, addresses, 'iifname "skmesh"'))
}
