import { isIpv6 } from '../addresses.js'
import { nftTimeout, type NftName } from './nft.js'

/** An nftables `ct timeout` object, which sets how long the kernel tracks an idle connection. */
export interface IdleTimeout {
  readonly name: string
  readonly object: string
  /**
   * The nftables statement that assigns the timeout. It must run on a connection's first packet, before conntrack
   * confirms the entry.
   */
  readonly statement: string
}

/** By protocol, the conntrack states that an idle timeout applies to. nftables has no timeouts for SCTP. */
const idleStates = new Map([
  ['tcp', ['established', 'close_wait']],
  ['udp', ['unreplied', 'replied']],
])

/** Returns the timeout object for a protocol, or undefined if the host's default timeout applies. */
export function idleTimeout(
  idleMs: number | undefined,
  protocol: string,
  family: 'ip' | 'ip6',
): IdleTimeout | undefined {
  const states = idleStates.get(protocol)
  if (idleMs === undefined || states === undefined) return undefined
  const seconds = Math.max(1, Math.ceil(idleMs / 1000))
  return buildIdleTimeout(`sk_idle-${seconds}-${protocol}-${family}`, protocol, family, states, seconds)
}

/**
 * How long conntrack keeps a TCP connection that one side has closed, while the other side may still send. With the
 * default of one minute, a later response would no longer be translated. A much longer time would fill the table with
 * clients that have vanished.
 */
export const halfClosedSeconds = 3600

/** Applies `halfClosedSeconds` in the host's namespace, where Skep does not change the conntrack sysctls. */
export const halfClosedTimeout = (protocol: string, family: 'ip' | 'ip6'): IdleTimeout | undefined =>
  protocol === 'tcp'
    ? buildIdleTimeout(`sk_half-closed-${family}`, protocol, family, ['close_wait'], halfClosedSeconds)
    : undefined

function buildIdleTimeout(
  name: NftName,
  protocol: string,
  family: string,
  states: readonly string[],
  seconds: number,
): IdleTimeout {
  const policy = states.map((state) => `${state} : ${seconds}`).join(', ')
  return {
    name,
    object: nftTimeout(name, [`protocol ${protocol}`, `l3proto ${family}`, `policy = { ${policy} }`]),
    statement: `ct timeout set "${name}"`,
  }
}

/**
 * Returns the rules that set an idle timeout on connections to `addresses`, each with the timeout object that it uses.
 * @param condition limits the rules to some packets, for example `iifname "skmesh"`.
 */
export function buildIdleRules(
  idleMs: number | undefined,
  addresses: readonly string[],
  condition?: string,
): readonly { readonly object: string; readonly rule: string }[] {
  return addresses.flatMap((address) =>
    [...idleStates.keys()].flatMap((protocol) => {
      const family = isIpv6(address) ? 'ip6' : 'ip'
      const timeout = idleTimeout(idleMs, protocol, family)
      if (timeout === undefined) return []
      const to = `${family} daddr ${address} meta l4proto ${protocol} ${timeout.statement}`
      return [{ object: timeout.object, rule: condition === undefined ? to : `${condition} ${to}` }]
    }),
  )
}
