import { isWildcard, gatewayAddress6 } from '../addresses.js'
import { isInterfaceName } from '../../../model/network-labels.js'
import { balance } from './balancing.js'
import { families, type Family } from './families.js'
import { groupBy } from '../../../env/group-by.js'
import { idleTimeout } from './idle-timeout.js'
import { leaveLoopback } from './loopback.js'
import { nftChain, nftMap } from './nft.js'
import { claimKey, type HeldAddresses, type HeldPorts, type PublishedPort } from './published.js'
import { remember } from './remember.js'
import type { ProxiedPort, UdpDestination } from './desired.js'

/** The conntrack mark of connections that get SNAT to hide the client's address from the container. */
export const hiddenClientMark = '0x5c000000'

/**
 * Returns the nftables rules for published ports, as two verdict maps and their chains. `sk_published` DNATs
 * connections to a container. `sk_refused` rejects connections to ports that have no container behind them.
 * @param held the host ports that skepd has reserved. Other ports get no rules.
 */
export function publishedRules(
  ports: readonly PublishedPort[],
  held: HeldPorts,
  proxied: readonly ProxiedPort[],
): string {
  const byAddress = groupBy(proxied, ({ address }) => address)
  const rules = ports.flatMap((port) => {
    const addresses = held.get(claimKey(port))
    if (addresses === undefined) return []
    const proxies =
      proxied.length === 0 ? [] : port.targets.flatMap((address) => byAddress.get(address) ?? [])
    return rulesOf(port, addresses, ...proxies)
  })
  const chains = [...groupBy(rules, ({ name }) => name).values()].flatMap(([first, ...others]) =>
    first === undefined ? [] : chainsOf(first, ...others),
  )
  const translated = chains.flatMap(({ translate }) => translate)
  const refused = chains.flatMap(({ refuse }) => refuse)
  const verdicts = (of: typeof refused) => of.map(({ verdict }) => verdict)
  return [
    nftMap('sk_published', 'inet_proto . inet_service : verdict', verdicts(translated)),
    nftMap('sk_refused', 'inet_proto . inet_service : verdict', verdicts(refused)),
    ...[...translated, ...refused].map(({ text }) => text),
  ].join('')
}

const rulesOf = remember((port: PublishedPort, held: HeldAddresses, ...proxied: readonly ProxiedPort[]) => ({
  name: `${port.protocol}-${port.port}`,
  translate: translations(port, held, proxied),
  refuse: refusals(port, held),
}))

type PortRules = ReturnType<typeof rulesOf>

/**
 * Merges the rules for one protocol and port number into shared nftables chains. There can be several sets of rules,
 * because different containers can publish the same port on different host addresses.
 */
const chainsOf = remember((first: PortRules, ...others: readonly PortRules[]) => {
  const chainOf = (prefix: string, kind: 'translate' | 'refuse') => {
    const name = `sk_${prefix}-${first.name}` as const
    const lines = [first, ...others].flatMap((rules) => rules[kind])
    const verdict = `${first.name.replace('-', ' . ')} : goto ${name}`
    return lines.length === 0 ? [] : [{ verdict, text: nftChain(name, lines) }]
  }
  return { translate: chainOf('to', 'translate'), refuse: chainOf('no', 'refuse') }
})

/**
 * Returns an nftables expression that matches packets sent to the host addresses on which a port is reserved. Returns
 * undefined if none of those addresses belongs to the given IP family.
 */
function reaches({ ip, nfproto, is }: Family, held: HeldAddresses): string | undefined {
  if (held === 'all' || held.filter(is).some(isWildcard)) return `meta nfproto ${nfproto}`
  const addresses = held.filter(is)
  return addresses.length === 0 ? undefined : `${ip} daddr { ${addresses.join(', ')} }`
}

function translations(
  { protocol, at, targetPort, targets, balancing, idleMs, hidesClient }: PublishedPort,
  held: HeldAddresses,
  proxied: readonly ProxiedPort[],
): readonly string[] {
  const destination = (address: string) => {
    const proxy = proxied.find(
      (one) => one.address === address && one.protocol === protocol && one.port === targetPort,
    )
    return proxy === undefined
      ? { address, port: targetPort }
      : { address: gatewayAddress6, port: proxy.proxyPort }
  }
  return families.flatMap((family) => {
    const condition = reaches(family, held)
    const addresses = targets.filter(family.is)
    if (condition === undefined || addresses.length === 0) return []
    const timeout = idleTimeout(idleMs, protocol, family.ip)
    return [
      ...onlyThrough(at),
      ...(family.ip === 'ip' ? [leaveLoopback] : []),
      ...(hidesClient ? [`ct mark set ${hiddenClientMark}`] : []),
      ...(timeout === undefined ? [] : [timeout.statement]),
      ...balance(balancing, addresses.map(destination)),
    ].map((statement) => `${condition} meta l4proto ${protocol} ${statement}`)
  })
}

/**
 * For a port that is published only on certain interfaces, such as a VPN, returns a rule that drops packets from all
 * other interfaces. Matching on the destination address is not enough, because Linux accepts packets for any local
 * address on any interface. The host and its containers can still connect.
 */
function onlyThrough(places: readonly string[]): readonly string[] {
  if (places.length === 0 || !places.every(isInterfaceName)) return []
  const names = new Set(['skg*', ...places].map((name) => `"${name}"`))
  return [`meta iif != 0 iifname != { ${[...names].join(', ')} } drop`]
}

/**
 * Returns rules that reject connections to a published port that has no containers behind it. Without these rules,
 * clients would connect to the placeholder socket that skepd opens to reserve the port.
 */
function refusals({ protocol, targets }: PublishedPort, held: HeldAddresses): readonly string[] {
  return families.flatMap((family) => {
    const condition = reaches(family, held)
    if (condition === undefined || targets.some(family.is)) return []
    return [`${condition} meta l4proto ${protocol} reject${protocol === 'tcp' ? ' with tcp reset' : ''}`]
  })
}

/** Returns the nftables `ct timeout` objects for published ports that have an idle timeout. May contain duplicates. */
export function publishedTimeouts(ports: readonly PublishedPort[]): readonly string[] {
  return ports
    .filter(({ idleMs }) => idleMs !== undefined)
    .flatMap(({ protocol, idleMs }) => families.map(({ ip }) => idleTimeout(idleMs, protocol, ip)?.object))
    .filter((object) => object !== undefined)
}

/** Returns the published UDP ports for which `publishedRules` generates DNAT rules. */
export function publishedUdp(ports: readonly PublishedPort[], held: HeldPorts): readonly UdpDestination[] {
  return ports
    .filter(({ protocol }) => protocol === 'udp')
    .flatMap((published) => {
      const { port, targets } = published
      const addresses = held.get(claimKey(published)) ?? []
      return families
        .filter(({ is }) => targets.some(is))
        .flatMap(({ nfproto: family, is }) =>
          addresses === 'all' || addresses.filter(is).some(isWildcard)
            ? [{ family, port }]
            : addresses.filter(is).map((address) => ({ family, address, port })),
        )
    })
}
