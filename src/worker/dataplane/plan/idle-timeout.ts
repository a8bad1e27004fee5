import { isIpv6 } from '../addresses.js'
import { nftTimeout, type NftName } from './nft.js'

/** An object of nftables that says how long the kernel remembers a silent connection. */
export interface IdleTimeout {
  readonly name: string
  readonly object: string
  /** Statement for a rule that sees the first packet of a connection, before the kernel confirms it. */
  readonly statement: string
}

/** States in which a connection may stay silent for long. nftables has none for SCTP. */
const silentStates = new Map([
  ['tcp', ['established']],
  ['udp', ['unreplied', 'replied']],
])

/** Undefined: as long as the host remembers others. */
export function idleTimeout(
  idleMs: number | undefined,
  protocol: string,
  family: 'ip' | 'ip6',
): IdleTimeout | undefined {
  const states = silentStates.get(protocol)
  if (idleMs === undefined || states === undefined) return undefined
  const seconds = Math.max(1, Math.ceil(idleMs / 1000))
  const name: NftName = `sk_idle-${seconds}-${protocol}-${family}`
  const policy = states.map((state) => `${state} : ${seconds}`).join(', ')
  return {
    name,
    object: nftTimeout(name, [`protocol ${protocol}`, `l3proto ${family}`, `policy = { ${policy} }`]),
    statement: `ct timeout set "${name}"`,
  }
}

/**
 * Rules for connections to some addresses, each with the object that it names.
 * @param condition of the packets: `iifname "skmesh"`. Absent: all.
 */
export function idleRules(
  idleMs: number | undefined,
  addresses: readonly string[],
  condition?: string,
): readonly { readonly object: string; readonly rule: string }[] {
  return addresses.flatMap((address) =>
    [...silentStates.keys()].flatMap((protocol) => {
      const family = isIpv6(address) ? 'ip6' : 'ip'
      const timeout = idleTimeout(idleMs, protocol, family)
      if (timeout === undefined) return []
      const to = `${family} daddr ${address} meta l4proto ${protocol} ${timeout.statement}`
      return [{ object: timeout.object, rule: condition === undefined ? to : `${condition} ${to}` }]
    }),
  )
}
