import { gatewayAddress, gatewaySubnet, loopbackSubnet, taskSubnet } from '../addresses.js'
import { nftChain } from './nft.js'

/**
 * Lets the host reach published ports at 127.0.0.1.
 *
 * The kernel routes packets with a loopback address only if `route_localnet` is on, but that would expose the host's
 * own services to containers whenever the rules are missing. So these packets temporarily use the gateway's address
 * while the kernel routes them. Connection tracking keeps the real one.
 */

const borrowAddress = `ip saddr set ${gatewayAddress}`

/**
 * An nftables rule that replaces the loopback source address in a connection's first packet with the gateway's address.
 * It must come right before the DNAT rule.
 */
export const leaveLoopback = `ip saddr ${loopbackSubnet} ${borrowAddress}`

const isTranslated = 'ct status dnat'
const isReply = `ct direction reply ${isTranslated} ct original ip saddr ${loopbackSubnet}`

/**
 * The nftables chains that rewrite the loopback address in the remaining packets of a connection from the host, and
 * that keep outside packets from using a loopback address.
 */
export const loopbackRules: readonly string[] = [
  // Skips DNAT for incoming packets with a loopback address, so that the kernel drops them when it routes them.
  nftChain(
    'sk_guard-loopback',
    ['daddr', 'saddr'].map((field) => `ip ${field} ${loopbackSubnet} accept`),
  ),
  nftChain('sk_loopback-out', [
    'type filter hook output priority -150; policy accept;',
    `ip saddr ${loopbackSubnet} ${isTranslated} ct reply ip saddr { ${taskSubnet}, ${gatewaySubnet} } ${borrowAddress}`,
  ]),
  nftChain('sk_loopback-pre', [
    'type filter hook prerouting priority -90; policy accept;',
    `ip daddr ${loopbackSubnet} iifname { "skg*", "skmesh" } ${isReply} ip daddr set ${gatewayAddress}`,
  ]),
  nftChain('sk_loopback-in', [
    'type filter hook input priority 110; policy accept;',
    `ip daddr ${gatewayAddress} ${isReply} ip daddr set ct original ip saddr`,
  ]),
]
