import { legGateway } from '../addresses.js'
import { nftChain } from '../plan/nft.js'
import type { WantedNamespace } from '../plan/wanted.js'
import { dnsPort } from './server.js'

/**
 * Leads the containers' queries to the name server if it listens at another port, because a program of the host holds the
 * usual one.
 */
export function redirectNames(host: WantedNamespace, port: number | undefined): WantedNamespace {
  if (port === undefined || port === dnsPort) return host
  const chain = nftChain('sk_names', [
    // Before the chain that leaves these packets alone.
    'type nat hook prerouting priority -110; policy accept;',
    `iifname "skg*" ip daddr ${legGateway} meta l4proto { tcp, udp } th dport ${dnsPort} redirect to :${port}`,
  ])
  return { ...host, nftables: `${host.nftables}${chain}` }
}
