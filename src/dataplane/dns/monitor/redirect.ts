import { legGateway, resolverAddress } from '../../addresses.js'
import type { DnsTransport } from '../protocol.js'

export const dnsPort = 53

/**
 * Queries from this address are ours, because the container's come from 127.0.0.1. They pass the redirect and reach the
 * engine's resolver. A firewall in the container may block any third address.
 */
export const forwarderAddress = resolverAddress

const table = 'table ip skep_dns'

/** Input for `nft`. It also works if the table does not exist. */
export const removeRedirect = `${table}\ndelete ${table}\n`

/**
 * Input for `nft` in a container's network namespace: sends its queries to our ports, ahead of the engine's own
 * redirect. Port 53 stays free for the container.
 *
 * nginx and HAProxy use one UDP socket forever, and conntrack would keep sending it to the previous server. So each
 * server has a conntrack zone of its own. The zone applies only to queries, so late responses of the previous server
 * still arrive.
 *
 * @param hasEngineResolver if not, the container may have been created with its gateway as name server.
 */
export function redirectRules(
  ports: Readonly<Record<DnsTransport, number>>,
  hasEngineResolver: boolean,
): string {
  const addresses = hasEngineResolver ? resolverAddress : `{ ${resolverAddress}, ${legGateway} }`
  const query = (transport: DnsTransport) =>
    `ip saddr != ${forwarderAddress} ip daddr ${addresses} ${transport} dport ${dnsPort}`
  return `${table}
flush ${table}
${table} {
  chain sk_zone {
    type filter hook output priority -300; policy accept;
    ${query('udp')} ct original zone set ${ports.udp}
  }
  chain sk_redirect {
    type nat hook output priority -110; policy accept;
    ${query('udp')} dnat to ${resolverAddress}:${ports.udp}
    ${query('tcp')} dnat to ${resolverAddress}:${ports.tcp}
  }
}
`
}
