import { gatewayAddress, resolverAddress } from '../../addresses.js'
import type { NetlinkRequest } from '../../netlink/messages.js'
import type { DnsTransport } from '../protocol.js'
import { commands, statements } from './nftables.js'

export const dnsPort = 53

/**
 * The source address of the DNS queries that Skep forwards to the engine's resolver. It exempts them from the redirect
 * that captures the container's own queries, which come from 127.0.0.1. A firewall in the container might block any
 * other address.
 */
export const forwarderAddress = resolverAddress

const table = 'skep_dns'

/** Commands that remove the redirect. Adding the table first makes them succeed even if it does not exist. */
export const removeRedirect = [commands.addTable(table), commands.deleteTable(table)]

/**
 * Returns the commands that redirect a container's DNS queries to Skep's ports, ahead of the engine's own redirect.
 * Port 53 stays free for the container.
 *
 * nginx and HAProxy use one UDP socket forever, and conntrack would keep sending its queries to the previous server. So
 * each server has its own conntrack zone. The zone applies only to queries, so late responses of the previous server
 * still arrive.
 *
 * @param hasEngineResolver if false, queries to the gateway are redirected too, because it may be the container's DNS
 * server.
 */
export function redirectRules(
  ports: Readonly<Record<DnsTransport, number>>,
  hasEngineResolver: boolean,
): readonly NetlinkRequest[] {
  const { ipSaddrIsNot, ipDaddr, dport, ctOriginalZoneSet, dnatTo } = statements
  const rules = (hasEngineResolver ? [resolverAddress] : [resolverAddress, gatewayAddress]).flatMap(
    (address) => {
      const query = (transport: DnsTransport) => [
        ...ipSaddrIsNot(forwarderAddress),
        ...ipDaddr(address),
        ...dport(transport, dnsPort),
      ]
      return [
        commands.addRule(table, 'sk_zone', query('udp'), ctOriginalZoneSet(ports.udp)),
        commands.addRule(table, 'sk_redirect', query('udp'), dnatTo(resolverAddress, ports.udp)),
        commands.addRule(table, 'sk_redirect', query('tcp'), dnatTo(resolverAddress, ports.tcp)),
      ]
    },
  )
  return [
    commands.addTable(table),
    commands.flushTable(table),
    commands.addChain(table, 'sk_zone', 'filter', -300),
    commands.addChain(table, 'sk_redirect', 'nat', -110),
    ...rules,
  ]
}

/** A sample ruleset. Loading it with `nft` tests whether the kernel has the features that `redirectRules` needs. */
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
