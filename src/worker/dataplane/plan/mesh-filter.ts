import { isIpv6, nodeAddress, nodeAddress6, nodeMac } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import { balance } from './balancing.js'
import { byFamily, families, getFamily } from './families.js'
import { buildIdleRules, idleTimeout } from './idle-timeout.js'
import { entryMark, isEntryMark } from './mesh-replies.js'
import { isLocalTask, type Mesh, type MeshPeer, type MeshTask } from './mesh-nodes.js'
import { nftChain, nftMap } from './nft.js'
import type { PublishedPort } from './published.js'
import { memoize } from '../../../env/memoize.js'
import { uplinkDevice } from './uplink.js'

/** The size of the IPv6 and TCP headers. The MTU minus this is a segment size that fits in both IP families. */
const largestHeaders = 60
/** The conntrack mark of connections that get SNAT to hide the client's address from the container. */
const hiddenClientMark = '0x5c000000'

/**
 * Returns the nftables rules of the routing mesh. They run in the gateway namespace, which routes between the host
 * (`uplink`), local containers (`skg*`) and other nodes (`skmesh`).
 *
 * The node that a client connects to, the entry node, chooses a task and DNATs to it. For a task on another node, it
 * DNATs to the task's internal mesh address, which that node translates again to the container's address. That node
 * also marks the connection, so that replies return through the entry node.
 */
export function buildMeshRules(
  gateway: Gateway,
  mesh: Mesh | undefined,
  ports: readonly PublishedPort[],
): string {
  const here = (mesh?.tasks ?? []).filter(isLocalTask).map((task) => localTranslations(task))
  const serves = here.some(({ ip, ip6 }) => ip.length + ip6.length > 0)
  // The `Map` removes duplicate ports, because `nft` rejects a map with two values for one key.
  const balancers = new Map(
    ports.filter(({ targets }) => targets.length > 0).map((port) => buildBalancer(port)),
  )
  const timeouts = ports
    .filter(({ idleMs }) => idleMs !== undefined)
    .flatMap(({ protocol, idleMs }) =>
      families.flatMap(({ ip }) => idleTimeout(idleMs, protocol, ip)?.object ?? []),
    )
  return [
    ...new Set([...timeouts, ...buildTaskIdleRules(mesh).map(({ object }) => object)]),
    nftMap('sk_published', 'inet_proto . inet_service : verdict', [...balancers.keys()]),
    ...balancers.values(),
    ...families.map(({ ip, name, type }) =>
      nftMap(
        name('sk_here'),
        `${type} : ${type}`,
        here.flatMap((target) => target[ip]),
      ),
    ),
    buildEntryNodeMap(serves && mesh !== undefined ? mesh.peers : []),
    nftChain('sk_raw', [
      'type filter hook prerouting priority -300; policy accept;',
      // Gives each entry node its own conntrack zone, because the same client address and port may arrive through two
      // of them. The zone is the last two bytes of the node's MAC address.
      'iifname "skmesh" ct original zone set @ll,80,16',
    ]),
    nftChain('sk_entry', [
      'type filter hook prerouting priority -150; policy accept;',
      'iifname "skmesh" ct state new ct mark set ether saddr map @sk_entries',
      `iifname "skg*" ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
    nftChain('sk_errors', [
      // ICMP errors, such as "packet too big", return through the entry node too.
      'type route hook output priority -150; policy accept;',
      `ct direction reply ct mark ${isEntryMark} meta mark set ct mark`,
    ]),
    nftChain('sk_tunnel', [
      'type filter hook postrouting priority 110; policy accept;',
      // Clear the mark, or the host would route the outer VXLAN packet by it.
      'oifname "skmesh" meta mark set 0',
    ]),
    nftChain('sk_pre', [
      'type nat hook prerouting priority -100; policy accept;',
      ...buildTaskIdleRules(mesh).map(({ rule }) => rule),
      'iifname "skmesh" dnat ip to ip daddr map @sk_here',
      'iifname "skmesh" dnat ip6 to ip6 daddr map @sk_here6',
      ...gateway.subnets.map(
        ({ router }) =>
          `iifname "${uplinkDevice}" ${getFamily(router).ip} daddr ${router} meta l4proto . th dport vmap @sk_published`,
      ),
    ]),
    ...(mesh === undefined ? [] : buildInterNodeChains(mesh, gateway)),
  ].join('')
}

/**
 * Returns the chains that clamp TCP's segment size to the MTU of `skmesh`, and that hide clients' addresses with SNAT.
 */
const buildInterNodeChains = ({ link, self, tasks }: Mesh, gateway: Gateway): readonly string[] => [
  nftChain('sk_forw', [
    'type filter hook forward priority -1; policy accept;',
    'tcp flags syn / syn,rst oifname "skmesh" tcp option maxseg size set rt mtu',
    `tcp flags syn / syn,rst iifname "skmesh" tcp option maxseg size set ${link.mtu - largestHeaders}`,
  ]),
  nftChain('sk_post', [
    'type nat hook postrouting priority 100; policy accept;',
    ...secondaryRules(tasks, gateway),
    `meta nfproto ipv4 ct mark ${hiddenClientMark} snat ip to ${nodeAddress(self.index)}`,
    `meta nfproto ipv6 ct mark ${hiddenClientMark} snat ip6 to ${nodeAddress6(self.index)}`,
  ]),
]

/**
 * Returns SNAT rules that hide the client's address from containers whose default route leads elsewhere. Their replies
 * would not return through the mesh.
 */
function secondaryRules(tasks: readonly MeshTask[], { subnets }: Gateway): readonly string[] {
  return tasks.flatMap(({ gatewayEndpoint }) =>
    gatewayEndpoint?.isSecondary === true
      ? subnets.map(
          ({ router }) => `oifname "${gatewayEndpoint.device}" snat ${getFamily(router).ip} to ${router}`,
        )
      : [],
  )
}

/** Returns a port's element of the map `sk_published`, and the chain that chooses a container. */
const buildBalancer = memoize(
  ({ protocol, port, targetPort, ownPorts, targets, balancing, idleMs, hidesClient }: PublishedPort) => {
    const name = `sk_to-${protocol}-${port}` as const
    const lines = families.flatMap(({ ip, nfproto, is }) =>
      targets.some(is)
        ? [
            ...(hidesClient ? [`ct mark set ${hiddenClientMark}`] : []),
            idleTimeout(idleMs, protocol, ip)?.statement ?? [],
            ...balance(balancing, targets.filter(is), (target) => ownPorts?.get(target) ?? targetPort),
          ]
            .flat()
            .map((statement) => `meta nfproto ${nfproto} meta l4proto ${protocol} ${statement}`)
        : [],
    )
    return [`${protocol} . ${port} : goto ${name}`, nftChain(name, lines)] as const
  },
)

/** Returns the map from each peer's MAC address to the mark of the connections that entered the mesh at that peer. */
const buildEntryNodeMap = memoize((peers: readonly MeshPeer[]) =>
  nftMap(
    'sk_entries',
    'ether_addr : mark',
    peers.map(({ index }) => `${nodeMac(index)} : ${hex(entryMark(index))}`),
  ),
)

const hex = (value: number) => `0x${value.toString(16)}`

/**
 * Returns a local task's entries for the nftables DNAT map. Each one translates the task's routing mesh address to the
 * address of its gateway endpoint.
 */
const localTranslations = memoize(({ addresses, gatewayEndpoint }: MeshTask) =>
  byFamily(
    addresses.flatMap((address) => {
      const own = gatewayEndpoint?.addresses.find((other) => isIpv6(other) === isIpv6(address))
      return own === undefined ? [] : [`${address} : ${own}`]
    }),
  ),
)

/**
 * Returns the rules that set conntrack idle timeouts for routing mesh connections to this node's tasks. The node that
 * accepted the client's connection sets its own timeouts, in the nftables chain of the published port.
 */
function buildTaskIdleRules(mesh: Mesh | undefined) {
  return (mesh?.tasks ?? [])
    .filter((task) => isLocalTask(task) && task.idleMs !== undefined)
    .flatMap(({ addresses, idleMs }) => buildIdleRules(idleMs, addresses, 'iifname "skmesh"'))
}
