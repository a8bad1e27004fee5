import { formatIp, parseIp } from '../../../model/ip.js'
import { isIpv6 } from '../addresses.js'
import { enter } from './kernel.js'
import { ProgramError, type Programs } from './programs.js'

/** One end of a conntrack entry of a protocol that Skep forwards. */
interface Connection {
  readonly protocol: string
  /** The TCP state, such as `ESTABLISHED`. */
  readonly state: string | undefined
  /** The address of one end. */
  readonly address: string
  /** The option of `conntrack` that selects this end: the server or the client. */
  readonly end: '--reply-src' | '--orig-src'
}

/** Matches a line of `conntrack -L`. Captures the protocol, the state if there is one, and three addresses. */
const listedConnection = /^(tcp|udp|sctp) [ \d]+(?:(\w+) )?src=(\S+) dst=(\S+) .*? src=(\S+)/gm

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
 * Deletes the conntrack entries of removed containers. A client's next packet to the service then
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
    const done = new Set<string>()
    // Lists again after deletions, because they miss an entry that has changed its state since the listing.
    for (let count = -1; count < done.size;) {
      count = done.size
      const connections = await connectionsOf(programs, name, family, gone)
      for (const filter of connections.filter(matches).map(filterOf)) {
        if (!done.has(filter)) await forget(programs, name, family, filter.split(' '))
        done.add(filter)
      }
    }
  }
}

/** Returns the addresses for which `forgetConnections` may find entries. */
export async function trackedAddresses(
  programs: Programs,
  name: string | undefined,
  family: string,
): Promise<ReadonlySet<string>> {
  const listed = await programs.run(...enter(name, 'conntrack', ['-L', '-f', family]))
  return new Set(endsIn(listed, name).map(({ address }) => address))
}

async function connectionsOf(
  programs: Programs,
  name: string | undefined,
  family: string,
  addresses: readonly string[],
): Promise<readonly Connection[]> {
  if (addresses.length === 0) return []
  // `conntrack` can filter by only one address, at one end.
  const filter = name === undefined && addresses.length === 1 ? ['--reply-src', ...addresses] : []
  const listed = await programs.run(...enter(name, 'conntrack', ['-L', '-f', family, ...filter]))
  // An IPv6 address has several spellings, and `conntrack` prints the shortest.
  const wanted = new Set(addresses.flatMap((text) => parseIp(text) ?? []).map(formatIp))
  // A busy node has many thousands of entries, so parse only those that can match.
  const mentions = new RegExp(`src=(?:${[...wanted].join('|')}) `)
  const lines = listed.split('\n').filter((line) => mentions.test(line))
  return endsIn(lines.join('\n'), name).filter(({ address }) => wanted.has(address))
}

/** On the host, returns only the targets of translations. Other entries there are not Skep's, or stop at the gateway namespace. */
function endsIn(listed: string, name: string | undefined): readonly Connection[] {
  return [...listed.matchAll(listedConnection)].flatMap(
    ([, protocol = '', shown, client = '', dialled, address = '']): readonly Connection[] => {
      const server = {
        protocol,
        state: protocol === 'tcp' ? shown : undefined,
        address,
        end: '--reply-src',
      } as const
      if (name === undefined) return dialled === address ? [] : [server]
      return [server, { ...server, address: client, end: '--orig-src' }]
    },
  )
}

/** Returns the options of `conntrack` that select all connections with this protocol, state and container. */
const filterOf = ({ protocol, state, end, address }: Connection) =>
  `-p ${protocol}${state === undefined ? '' : ` --state ${state}`} ${end} ${address}`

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
