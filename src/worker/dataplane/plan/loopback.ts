import { loopbackSubnet } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import { nftChain } from './nft.js'

/**
 * Lets the host reach published ports at 127.0.0.1.
 *
 * The kernel routes packets with a loopback address only if `route_localnet` is on. We avoid that setting, because it
 * would expose the host's own services to containers whenever our firewall rules are missing. Instead, we swap the
 * loopback address for the host's address in the gateway network while the packet is being routed.
 * Connection tracking remembers the original address.
 */

/**
 * An nftables rule for connections from the host to a published port on localhost. It changes the first packet's source
 * from loopback to the gateway's address, so that the kernel will route it. It must come right before the DNAT rule.
 */
export const leaveLoopback = ({ subnets: [{ gateway }] }: Gateway): string =>
  `ip saddr ${loopbackSubnet} ip saddr set ${gateway}`

const isTranslated = 'ct status dnat'
const isReply = `ct direction reply ${isTranslated} ct original ip saddr ${loopbackSubnet}`

/**
 * The nftables chains for connections to published ports on localhost. They rewrite the loopback address in every
 * packet after the first (see `leaveLoopback`), and block outside packets that claim a loopback address.
 */
export const buildLoopbackRules = ({
  device,
  subnets: [{ subnet, gateway }],
}: Gateway): readonly string[] => [
  // Exempts incoming packets with a loopback address from DNAT. The kernel then drops them as martians.
  nftChain(
    'sk_filter-loopback',
    ['daddr', 'saddr'].map((field) => `ip ${field} ${loopbackSubnet} accept`),
  ),
  nftChain('sk_loopback-out', [
    'type filter hook output priority -150; policy accept;',
    `ip saddr ${loopbackSubnet} ${isTranslated} ct reply ip saddr ${subnet} ip saddr set ${gateway}`,
  ]),
  nftChain('sk_loopback-pre', [
    'type filter hook prerouting priority -90; policy accept;',
    `ip daddr ${loopbackSubnet} iifname "${device}" ${isReply} ip daddr set ${gateway}`,
  ]),
  nftChain('sk_loopback-in', [
    'type filter hook input priority 110; policy accept;',
    `ip daddr ${gateway} ${isReply} ip daddr set ct original ip saddr`,
  ]),
]
