import { isIpv6 } from '../addresses.js'
import { enter } from './kernel.js'
import { ProgramError, type Programs } from './programs.js'

/**
 * With more container addresses than this, list the conntrack table first and skip the addresses that have no entries.
 * That is faster than running a delete for each address.
 */
const few = 4

/** Options of `conntrack` that select the entries to delete. */
type Kind = readonly string[]
const all: readonly Kind[] = [[]]
/**
 * Selects incomplete TCP handshakes and all UDP flows. A UDP flow would otherwise stay pinned to an unreachable
 * container forever.
 */
const unaccepted: readonly Kind[] = [
  ['-p', 'tcp', '--state', 'SYN_SENT'],
  ['-p', 'udp'],
]

/**
 * Deletes the conntrack entries of pending TCP handshakes and UDP flows to containers on an unreachable node. Otherwise
 * the client's retries, and later connections from the same port, would go to that node again.
 */
export function forgetUnaccepted(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
): Promise<void> {
  return forgetConnections(programs, name, addresses, unaccepted)
}

/**
 * Deletes the conntrack entries for connections to removed containers. A client's next packet to the service then
 * reaches another container, or is refused immediately.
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

/**
 * Deletes conntrack entries.
 * @param options the `conntrack` options that select them.
 */
export async function forget(
  programs: Programs,
  name: string | undefined,
  family: string,
  options: readonly string[],
): Promise<void> {
  try {
    await programs.run(...enter(name, 'conntrack', ['-D', '-f', family, ...options]))
  } catch (error) {
    // `conntrack` fails with this text if no entry matched, which is not an error here.
    if (!(error instanceof ProgramError) || !error.stderr.includes('0 flow entries')) throw error
  }
}
