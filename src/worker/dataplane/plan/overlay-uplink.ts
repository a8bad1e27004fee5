import { hostAlias, isIpv6 } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import type { DesiredEntries } from './desired.js'
import { families } from './families.js'
import { buildRoute } from './mesh-nodes.js'
import { nftChain, nftMap, nftSet } from './nft.js'
import type { OverlayInput } from './overlay-input.js'
import { overlayUplinkMacs, uplinkDevice } from './uplink.js'

/**
 * The way from an overlay network's namespace to the gateway namespace. A container with its default route here has
 * only its overlay address. This namespace swaps that for the container's address in `docker_gwbridge`, so the gateway
 * namespace and the host treat it like a container that has an interface there.
 */

const ofContainer = '"sko*"'
const uplink = `"${uplinkDevice}"`

/** Whether the namespace needs its link to the gateway namespace. */
export const needsUplink = ({ local, hostAccess }: Pick<OverlayInput, 'local' | 'hostAccess'>): boolean =>
  hostAccess !== undefined || local.some(({ gatewayAddresses }) => gatewayAddresses !== undefined)

/** Returns the sysctls with which a namespace answers a container's ARP requests for other hosts, and at once. */
export const listProxyArpSettings = (device: string): readonly (readonly [key: string, value: string])[] => [
  [`net.ipv4.neigh.${device}.proxy_delay`, '0'],
  [`net.ipv4.conf.${device}.proxy_arp`, '1'],
]

/** Returns the default routes through the uplink, and the routes that the host leads through containers. */
export function buildUplinkEntries(
  { local, hostAccess }: OverlayInput,
  { subnets }: Gateway,
  usable: (address: string) => boolean,
): Pick<DesiredEntries, 'sysctls' | 'routes' | 'neighbours'> {
  const routers = subnets.map(({ router }) => router).filter(usable)
  const throughContainers = (hostAccess?.routes ?? []).flatMap(({ destination, via }) => {
    const container = local.find(({ addresses }) => addresses.includes(via))
    return container === undefined ? [] : buildRoute(destination, container.device, via)
  })
  const askingForHost = local.filter((one) => one.routesViaHost && one.gatewayAddresses !== undefined)
  return {
    sysctls: Object.fromEntries(askingForHost.flatMap(({ device }) => listProxyArpSettings(device))),
    routes: [
      ...routers.map((router) => ({ ...buildRoute(router, uplinkDevice, router), destination: 'default' })),
      ...throughContainers,
    ],
    neighbours: routers.map((address) => ({ device: uplinkDevice, address, mac: overlayUplinkMacs.outer })),
  }
}

/**
 * Returns the translation and the filter. They are there even without an uplink, because a new route takes effect before
 * new rules do.
 * @param gateways the network's own gateway addresses.
 */
export function buildUplinkRules(
  { network, local, hostAccess }: OverlayInput,
  gateway: Gateway,
  gateways: readonly string[],
): readonly string[] {
  const pairs = local.flatMap(({ addresses, gatewayAddresses = [], fromCompose }) =>
    gatewayAddresses.flatMap((outer) =>
      addresses
        .filter((address) => isIpv6(address) === isIpv6(outer))
        .map((inner, at) => ({ inner, outer, isFirst: at === 0, fromCompose })),
    ),
  )
  const [{ gateway: host }] = gateway.subnets
  const mayCall = hostAccess !== undefined && !network.internal && !gateway.settings.Internal
  const callers = local.flatMap(({ addresses, fromCompose }) => (mayCall && fromCompose ? addresses : []))
  const routed = network.internal ? [] : (hostAccess?.routes ?? [])
  return [
    ...families.flatMap(({ name, type, is }) => {
      const own = pairs.filter(({ inner }) => is(inner))
      return [
        nftSet(
          name('sk_leaving'),
          type,
          own.map(({ inner }) => inner),
        ),
        nftMap(
          name('sk_outward'),
          `${type} : ${type}`,
          own.map(({ inner, outer }) => `${inner} : ${outer}`),
        ),
        nftMap(
          name('sk_inward'),
          `${type} : ${type}`,
          own.flatMap(({ inner, outer, isFirst }) => (isFirst ? `${outer} : ${inner}` : [])),
        ),
        nftSet(
          name('sk_of-compose'),
          type,
          own.flatMap(({ inner, fromCompose }) => (fromCompose ? inner : [])),
        ),
      ]
    }),
    nftSet(
      'sk_callers',
      'ipv4_addr',
      callers.filter((address) => !isIpv6(address)),
    ),
    nftChain('sk_uplink-pre', [
      'type nat hook prerouting priority -101; policy accept;',
      ...families.map(
        ({ ip, name }) => `iifname ${uplink} dnat ${ip} to ${ip} daddr map @${name('sk_inward')}`,
      ),
      // Programs look for the host at their default gateway.
      ...(hostAccess === undefined
        ? []
        : [
            `ip saddr @sk_callers ip daddr ${hostAccess.gateway} meta l4proto { tcp, udp, sctp } dnat ip to ${hostAlias}`,
          ]),
      ...families.flatMap(({ ip, name, is }) => {
        const hostAddress = gateway.subnets.map((subnet) => subnet.gateway).find(is)
        const own = gateways.filter(is)
        if (hostAddress === undefined || own.length === 0) return []
        return `${ip} saddr @${name('sk_leaving')} ${ip} daddr { ${own.join(', ')} } meta l4proto { tcp, udp, sctp } dnat ${ip} to ${hostAddress}`
      }),
    ]),
    nftChain('sk_uplink-post', [
      'type nat hook postrouting priority 99; policy accept;',
      ...(hostAccess?.showsAddresses ? [`ip daddr ${hostAlias} accept`] : []),
      ...families.map(
        ({ ip, name }) => `oifname ${uplink} snat ${ip} to ${ip} saddr map @${name('sk_outward')}`,
      ),
      // Many images trust their default gateway, from which Compose's containers get the host's connections.
      ...families.flatMap(({ ip, name, is }) => {
        const [from, to] = [gateway.subnets.map((subnet) => subnet.gateway).find(is), gateways.find(is)]
        if (from === undefined || to === undefined) return []
        return `${ip} saddr ${from} ${ip} daddr @${name('sk_of-compose')} snat ${ip} to ${to}`
      }),
      // The replies must return through this network, even if the container's default route is in another one.
      ...(hostAccess === undefined
        ? []
        : [`ip saddr ${host} ct status & dnat == 0 snat ip to ${hostAccess.gateway}`]),
    ]),
    nftChain('sk_uplink-mss', [
      'type filter hook forward priority -2; policy accept;',
      // The container's interface has the larger of the two networks' MTUs.
      `tcp flags syn / syn,rst oifname ${uplink} tcp option maxseg size set rt mtu`,
    ]),
    nftChain('sk_filter-uplink', [
      'type filter hook forward priority 0; policy accept;',
      `iifname != ${uplink} oifname != ${uplink} accept`,
      // The gateway namespace has checked these packets.
      `iifname ${uplink} oifname ${ofContainer} accept`,
      `iifname != ${ofContainer} drop`,
      'ct state established,related accept',
      ...families.map(({ ip, name }) => `${ip} saddr @${name('sk_leaving')} accept`),
      `ip saddr @sk_callers ip daddr ${hostAlias} accept`,
      ...routed.map(({ destination }) => `ip saddr ${destination} accept`),
      'reject with icmpx type no-route',
    ]),
  ]
}
