import { resolverAddress } from '../../addresses.js'
import type { NetlinkRequest } from '../../netlink/messages.js'
import type { DnsTransport } from '../protocol.js'
import { commands, statements } from './nftables.js'

export const dnsPort = 53

/**
 * The source address that Skep uses when it forwards a DNS query to the engine's resolver.
 *
 * The rules that redirect a container's queries to Skep skip this address, so forwarded queries do not loop back. (The
 * container's own queries come from 127.0.0.1.) Any other address might be blocked by a firewall in the container.
 */
export const forwarderAddress = resolverAddress

const table = 'skep_dns'

/** Commands that remove the redirect. Adding the table first makes them succeed even if it does not exist. */
export const removeRedirect = [commands.addTable(table), commands.deleteTable(table)]

/**
 * Returns the nftables commands that redirect a container's DNS queries to Skep's DNS server on `ports`. They take
 * precedence over the engine's own redirect, and leave port 53 free for the container.
 *
 * nginx and HAProxy reuse one UDP socket forever. If Skep's server moves to a new port, conntrack would keep sending
 * their queries to the old one, so each UDP port gets its own conntrack zone. The zone applies only to queries, so late
 * responses from the old port still arrive.
 */
export function buildRedirectRules(ports: Readonly<Record<DnsTransport, number>>): readonly NetlinkRequest[] {
  const { ipSaddrIsNot, ipDaddr, dport, ctOriginalZoneSet, dnatTo } = statements
  const query = (transport: DnsTransport) => [
    ...ipSaddrIsNot(forwarderAddress),
    ...ipDaddr(resolverAddress),
    ...dport(transport, dnsPort),
  ]
  return [
    commands.addTable(table),
    commands.flushTable(table),
    commands.addChain(table, 'sk_zone', 'filter', -300),
    commands.addChain(table, 'sk_redirect', 'nat', -110),
    commands.addRule(table, 'sk_zone', query('udp'), ctOriginalZoneSet(ports.udp)),
    commands.addRule(table, 'sk_redirect', query('udp'), dnatTo(resolverAddress, ports.udp)),
    commands.addRule(table, 'sk_redirect', query('tcp'), dnatTo(resolverAddress, ports.tcp)),
  ]
}

/** A sample ruleset. Loading it with `nft` tests whether the kernel has the features that `buildRedirectRules` needs. */
export const redirectSample = `table ip ${table} {
  chain sk_zone {
    type filter hook output priority -300;
    udp dport ${dnsPort} ct original zone set 1053
  }
  chain sk_redirect {
    type nat hook output priority -110;
    udp dport ${dnsPort} dnat to ${resolverAddress}:1053
  }
}
`
