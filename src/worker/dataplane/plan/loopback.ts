import { gatewayAddress, gatewaySubnet, loopbackSubnet, taskSubnet } from '../addresses.js'
import { nftChain } from './nft.js'

/**
 * Lets the host reach published ports at 127.0.0.1.
 *
 * The kernel does not route packets with a loopback address, unless `route_localnet` is on. That setting would open the
 * host's own services to containers whenever the rules are missing. So these packets carry the gateway's address while
 * the kernel routes them. Connection tracking still knows the real one.
 */

const borrowAddress = `ip saddr set ${gatewayAddress}`

/** For the first packet of a connection, right before its destination is translated. */
export const leaveLoopback = `ip saddr ${loopbackSubnet} ${borrowAddress}`

const isTranslated = 'ct status dnat'
const isReply = `ct direction reply ${isTranslated} ct original ip saddr ${loopbackSubnet}`

/** For all later packets, and for packets from elsewhere. */
export const loopbackRules: readonly string[] = [
  // Leaves these packets untranslated. The kernel refuses them when it routes them, unless the address is gone by then.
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
