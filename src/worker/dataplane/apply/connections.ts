import { isIpv6 } from '../addresses.js'
import { enter } from './kernel.js'
import { ProgramError, type Programs } from './programs.js'

/** A conntrack entry of a protocol that Skep forwards. */
interface Connection {
  readonly protocol: string
  /** The TCP state, such as `ESTABLISHED`. */
  readonly state: string | undefined
  readonly replySource: string
}

/** Matches a line of `conntrack -L`. Captures the protocol, the state if there is one, and the source of replies. */
const listedConnection = /^(tcp|udp|sctp) [ \d]+(?:(\w+) )?src=.*? src=(\S+)/gm

/**
 * Deletes the conntrack entries of pending TCP handshakes and UDP flows to containers on an unreachable node. Otherwise
 * the client's retries, and later connections from the same port, would go to that node again.
 */
export function forgetUnaccepted(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
): Promise<void> {
  const isUnaccepted = ({ protocol, state }: Connection) => protocol === 'udp' || state === 'SYN_SENT'
  return forgetMatching(programs, name, addresses, isUnaccepted)
}

/**
 * Deletes the conntrack entries for connections to removed containers. A client's next packet to the service then
 * reaches another container, or is refused immediately.
 *
 * Entries in TIME_WAIT stay, because a new connection from the same port replaces them. That can happen while
 * `conntrack -D` runs. It finds entries first and then deletes them by the client's port, so it would cut the new one.
 */
export function forgetConnections(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
): Promise<void> {
  return forgetMatching(programs, name, addresses, ({ state }) => state !== 'TIME_WAIT')
}

async function forgetMatching(
  programs: Programs,
  name: string | undefined,
  addresses: readonly string[],
  matches: (connection: Connection) => boolean,
): Promise<void> {
  for (const family of ['ipv4', 'ipv6']) {
    const gone = addresses.filter((address) => isIpv6(address) === (family === 'ipv6'))
    const connections = await connectionsTo(programs, name, family, gone)
    for (const filter of new Set(connections.filter(matches).map(filterOf)))
      await forget(programs, name, family, filter.split(' '))
  }
}

async function connectionsTo(
  programs: Programs,
  name: string | undefined,
  family: string,
  addresses: readonly string[],
): Promise<readonly Connection[]> {
  if (addresses.length === 0) return []
  // `conntrack` can filter by only one address.
  const filter = addresses.length === 1 ? ['--reply-src', ...addresses] : []
  const listed = await programs.run(...enter(name, 'conntrack', ['-L', '-f', family, ...filter]))
  const wanted = new Set(addresses)
  return Array.from(listed.matchAll(listedConnection), ([, protocol = '', state, replySource = '']) => ({
    protocol,
    state: protocol === 'tcp' ? state : undefined,
    replySource,
  })).filter(({ replySource }) => wanted.has(replySource))
}

/** Returns the options of `conntrack` that select all connections with this protocol, state and container. */
const filterOf = ({ protocol, state, replySource }: Connection) =>
  `-p ${protocol}${state === undefined ? '' : ` --state ${state}`} --reply-src ${replySource}`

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
