import { isWildcard } from '../addresses.js'
import type { Gateway } from '../gateway.js'
import { isInterfaceName } from '../../../model/labels/publish-addr.js'
import { balance } from './balancing.js'
import { families, type Family } from './families.js'
import { groupBy } from '../../../env/group-by.js'
import { halfClosedTimeout, idleTimeout } from './idle-timeout.js'
import { leaveLoopback } from './loopback.js'
import { nftChain, nftMap } from './nft.js'
import { claimKey, type ReservedAddresses, type ReservedPorts, type PublishedPort } from './published.js'
import { memoize } from '../../../env/memoize.js'
import type { UdpDestination } from './desired.js'

/**
 * Returns the host's rules for published ports, as two verdict maps and their chains. `sk_published` DNATs
 * connections to their targets. `sk_refused` rejects connections to ports that have no container behind them.
 * @param reserved the host ports that skepd has reserved. Other ports get no rules.
 * @param hasTimeouts whether the kernel supports `ct timeout` objects.
 */
export function buildPublishedRules(
  ports: readonly PublishedPort[],
  reserved: ReservedPorts,
  gateway: Gateway,
  hasTimeouts: boolean,
): string {
  const rules = ports.flatMap((port) => {
    const addresses = reserved.get(claimKey(port))
    return addresses === undefined ? [] : buildPortRules(port, addresses, gateway, hasTimeouts)
  })
  const chains = [...groupBy(rules, ({ name }) => name).values()].flatMap(([first, ...others]) =>
    first === undefined ? [] : buildChains(first, ...others),
  )
  const translated = chains.flatMap(({ translate }) => translate)
  const refused = chains.flatMap(({ refuse }) => refuse)
  const verdicts = (of: typeof refused) => of.map(({ verdict }) => verdict)
  return [
    ...new Set(rules.flatMap(({ timeouts }) => timeouts)),
    nftMap('sk_published', 'inet_proto . inet_service : verdict', verdicts(translated)),
    nftMap('sk_refused', 'inet_proto . inet_service : verdict', verdicts(refused)),
    ...[...translated, ...refused].map(({ text }) => text),
  ].join('')
}

const buildPortRules = memoize(
  (port: PublishedPort, reserved: ReservedAddresses, gateway: Gateway, hasTimeouts: boolean) => ({
    name: `${port.protocol}-${port.port}`,
    translate: translations(port, reserved, gateway, hasTimeouts),
    refuse: refusals(port, reserved),
    timeouts: families.flatMap(({ ip }) => chooseTimeout(port, ip, hasTimeouts)?.object ?? []),
  }),
)

const chooseTimeout = ({ idleMs, protocol }: PublishedPort, ip: Family['ip'], hasTimeouts: boolean) =>
  idleTimeout(idleMs, protocol, ip) ?? (hasTimeouts ? halfClosedTimeout(protocol, ip) : undefined)

type PortRules = ReturnType<typeof buildPortRules>

/**
 * Merges the rules for one protocol and port number into shared nftables chains. There can be several sets of rules,
 * because different containers can publish the same port on different host addresses.
 */
const buildChains = memoize((first: PortRules, ...others: readonly PortRules[]) => {
  const buildChain = (prefix: string, kind: 'translate' | 'refuse') => {
    const name = `sk_${prefix}-${first.name}` as const
    const lines = [first, ...others].flatMap((rules) => rules[kind])
    const verdict = `${first.name.replace('-', ' . ')} : goto ${name}`
    return lines.length === 0 ? [] : [{ verdict, text: nftChain(name, lines) }]
  }
  return { translate: buildChain('to', 'translate'), refuse: buildChain('no', 'refuse') }
})

/**
 * Returns an nftables expression that matches packets sent to the host addresses on which a port is reserved. Returns
 * undefined if none of those addresses belongs to the given IP family.
 */
function matchReservedAddresses(
  { ip, nfproto, is }: Family,
  reserved: ReservedAddresses,
): string | undefined {
  if (reserved.filter(is).some(isWildcard)) return `meta nfproto ${nfproto}`
  const addresses = reserved.filter(is)
  return addresses.length === 0 ? undefined : `${ip} daddr { ${addresses.join(', ')} }`
}

function translations(
  port: PublishedPort,
  reserved: ReservedAddresses,
  gateway: Gateway,
  hasTimeouts: boolean,
): readonly string[] {
  const { protocol, at, limits = [], targetPort, targets } = port
  const drops = [at, ...limits].flatMap((list) => buildInterfaceFilter(list, gateway))
  return families.flatMap((family) => {
    const condition = matchReservedAddresses(family, reserved)
    if (condition === undefined) return []
    const address = targets.find(family.is)
    const timeout = chooseTimeout(port, family.ip, hasTimeouts)
    // Without an IPv6 target, the packet stays on the host, where the IPv6 proxy gets it.
    const translation =
      address === undefined
        ? []
        : [
            ...(family.ip === 'ip' ? [leaveLoopback(gateway)] : []),
            ...(timeout === undefined ? [] : [timeout.statement]),
            ...balance('roundrobin', [address], () => targetPort),
          ]
    return [...drops, ...translation].map((statement) => `${condition} meta l4proto ${protocol} ${statement}`)
  })
}

/**
 * For a port that is published only on certain interfaces, such as a VPN, returns a rule that drops packets from all
 * other interfaces. Matching on the destination address is not enough, because Linux accepts packets for any local
 * address on any interface. The host and its containers can still connect.
 */
function buildInterfaceFilter(publishAddrs: readonly string[], { device }: Gateway): readonly string[] {
  if (publishAddrs.length === 0 || !publishAddrs.every(isInterfaceName)) return []
  const names = new Set([device, ...publishAddrs].map((name) => `"${name}"`))
  return [`meta iif != 0 iifname != { ${[...names].join(', ')} } drop`]
}

/**
 * Returns rules that reject connections to a published port that has no containers behind it. Without these rules,
 * clients would connect to the placeholder socket that skepd opens to reserve the port.
 */
function refusals({ protocol, targets }: PublishedPort, reserved: ReservedAddresses): readonly string[] {
  return families.flatMap((family) => {
    const condition = matchReservedAddresses(family, reserved)
    if (condition === undefined || targets.length > 0) return []
    return [`${condition} meta l4proto ${protocol} reject${protocol === 'tcp' ? ' with tcp reset' : ''}`]
  })
}

/** Returns the published UDP ports for which `buildPublishedRules` generates DNAT rules. */
export function publishedUdp(
  ports: readonly PublishedPort[],
  reserved: ReservedPorts,
): readonly UdpDestination[] {
  return ports
    .filter(({ protocol }) => protocol === 'udp')
    .flatMap((published) => {
      const { port, targets } = published
      const addresses = reserved.get(claimKey(published)) ?? []
      return families
        .filter(({ is }) => targets.some(is))
        .flatMap(({ nfproto: family, is }) =>
          addresses.filter(is).some(isWildcard)
            ? [{ family, port }]
            : addresses.filter(is).map((address) => ({ family, address, port })),
        )
    })
}
