import { isWildcard, legGateway6 } from '../addresses.js'
import { isInterfaceName } from '../../model/network-labels.js'
import { balance } from './balancing.js'
import { families, type Family } from './families.js'
import { groupBy } from '../../env/group-by.js'
import { idleTimeout } from './idle-timeout.js'
import { leaveLoopback } from './loopback.js'
import { nftChain, nftMap } from './nft.js'
import { claimKey, type HeldAddresses, type HeldPorts, type PublishedPort } from './published.js'
import { remember } from './remember.js'
import type { ProxiedPort, UdpDestination } from './wanted.js'

/** Mark of connections whose client the containers must not see. */
export const hiddenClientMark = '0x5c000000'

/**
 * Maps `sk_published`, which translates connections to a container, and `sk_refused`, which answers where there is none.
 * @param held ports that are missing here are left alone.
 */
export function publishedRules(
  ports: readonly PublishedPort[],
  held: HeldPorts,
  proxied: readonly ProxiedPort[],
): string {
  const byAddress = groupBy(proxied, ({ address }) => address)
  const rules = [...groupBy(ports, ({ protocol, port }) => `${protocol}-${port}`)].map(([name, same]) => {
    const here = same.flatMap((port) => {
      const addresses = held.get(claimKey(port))
      const proxies = port.targets.flatMap((address) => byAddress.get(address) ?? [])
      return addresses === undefined ? [] : rulesOf(port, addresses, ...proxies)
    })
    return {
      name,
      key: name.replace('-', ' . '),
      translate: here.flatMap(({ translate }) => translate),
      refuse: here.flatMap(({ refuse }) => refuse),
    }
  })
  const translated = rules.filter(({ translate }) => translate.length > 0)
  const refused = rules.filter(({ refuse }) => refuse.length > 0)
  const verdicts = (of: typeof rules, prefix: string) =>
    of.map(({ key, name }) => `${key} : goto sk_${prefix}-${name}`)
  return [
    nftMap('sk_published', 'inet_proto . inet_service : verdict', verdicts(translated, 'to')),
    nftMap('sk_refused', 'inet_proto . inet_service : verdict', verdicts(refused, 'no')),
    ...translated.map(({ name, translate }) => nftChain(`sk_to-${name}`, translate)),
    ...refused.map(({ name, refuse }) => nftChain(`sk_no-${name}`, refuse)),
  ].join('')
}

const rulesOf = remember((port: PublishedPort, held: HeldAddresses, ...proxied: readonly ProxiedPort[]) => ({
  translate: translations(port, held, proxied),
  refuse: refusals(port, held),
}))

/** Condition for packets to the held addresses; undefined where there is none of the family. */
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
      : { address: legGateway6, port: proxy.proxyPort }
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
 * Linux accepts an interface's addresses on all other interfaces too. A port that is published only at interfaces must
 * not, because users name a VPN's interface to keep the LAN out. The host and its containers still get through.
 */
function onlyThrough(places: readonly string[]): readonly string[] {
  if (places.length === 0 || !places.every(isInterfaceName)) return []
  const names = new Set(['skg*', ...places].map((name) => `"${name}"`))
  return [`meta iif != 0 iifname != { ${[...names].join(', ')} } drop`]
}

/** The socket that holds the port would accept connections that no container can take. */
function refusals({ protocol, targets }: PublishedPort, held: HeldAddresses): readonly string[] {
  return families.flatMap((family) => {
    const condition = reaches(family, held)
    if (condition === undefined || targets.some(family.is)) return []
    return [`${condition} meta l4proto ${protocol} reject${protocol === 'tcp' ? ' with tcp reset' : ''}`]
  })
}

/** Objects that the chains name. Some may occur twice. */
export function publishedTimeouts(ports: readonly PublishedPort[]): readonly string[] {
  return ports
    .filter(({ idleMs }) => idleMs !== undefined)
    .flatMap(({ protocol, idleMs }) => families.map(({ ip }) => idleTimeout(idleMs, protocol, ip)?.object))
    .filter((object) => object !== undefined)
}

/** The UDP ports that `publishedRules` translates. */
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
