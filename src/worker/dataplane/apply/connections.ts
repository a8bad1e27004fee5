import { isIpv6 } from '../addresses.js'
import { enter } from './kernel.js'
import { ProgramError, type Programs } from './programs.js'

/** For more addresses than this, it is cheaper to look first which ones have connections. */
const few = 4

/** Options of conntrack: which connections to forget. */
type Kind = readonly string[]
const all: readonly Kind[] = [[]]
/** UDP knows no connections: whoever goes on sending would stay with a container that no longer answers. */
const unanswered: readonly Kind[] = [
  ['-p', 'tcp', '--state', 'SYN_SENT'],
  ['-p', 'udp'],
]

/**
 * Forgets connections that containers behind a silent peer have not accepted. Otherwise the client's next attempt, and
 * later ones from the same port, would go there again.
 */
export function forgetUnanswered(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
): Promise<void> {
  return forgetConnections(programs, name, addresses, unanswered)
}

/**
 * Forgets connections to containers that are gone. The client's next packet to a service then meets another container,
 * or is refused at once.
 */
export async function forgetConnections(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
  kinds: readonly Kind[] = all,
): Promise<void> {
  for (const family of ['ipv4', 'ipv6']) {
    const gone = addresses.filter((address) => isIpv6(address) === (family === 'ipv6'))
    const connected = gone.length > few ? await connectedOnes(programs, name, family, gone) : gone
    for (const address of connected)
      for (const kind of kinds) await forget(programs, name, family, [...kind, '--reply-src', address])
  }
}

async function connectedOnes(
  programs: Programs,
  name: string | undefined,
  family: string,
  addresses: readonly string[],
): Promise<readonly string[]> {
  const listed = await programs.run(...enter(name, 'conntrack', ['-L', '-f', family]))
  const sources = new Set([...listed.matchAll(/ src=(\S+)/g)].map(([, source]) => source))
  return addresses.filter((address) => sources.has(address))
}

/** @param options of conntrack, which select the entries. */
export async function forget(
  programs: Programs,
  name: string | undefined,
  family: string,
  options: readonly string[],
): Promise<void> {
  try {
    await programs.run(...enter(name, 'conntrack', ['-D', '-f', family, ...options]))
  } catch (error) {
    // This is how conntrack says that there was none.
    if (!(error instanceof ProgramError) || !error.stderr.includes('0 flow entries')) throw error
  }
}
