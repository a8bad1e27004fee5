import { isIP } from 'node:net'
import type { NetworkInterface } from '../../env/io.js'
import { badRequest, SwarmError } from '../../model/errors.js'
import { isWildcard } from '../../worker/dataplane/addresses.js'

/**
 * Chooses the addresses that a node listens on and advertises, from the user's flags and the machine's interfaces.
 * Behaviour and texts: moby daemon/cluster/listen_addr.go, listen_addr_linux.go.
 */

export interface HostPort {
  readonly host: string
  readonly port: number
}

export const defaultClusterPort = 2377

const listenHint = 'listen address must be an IP address or network interface (with optional port number)'
const advertiseHint =
  'advertise address must be a non-zero IP address or network interface (with optional port number)'
const dataPathHint =
  'data path address must be a non-zero IP address or network interface (without a port number)'

export interface ResolvedAddresses {
  readonly listen: HostPort
  readonly advertise: HostPort
  /** The user's `--data-path-addr`, kept as given, because an interface's address can change. See `dataPathAddress`. */
  readonly dataPath: string
  /** This node's address on one of its own interfaces, for `/info`. */
  readonly local: string
}

/**
 * Resolves the address flags of `docker swarm init` or `join`.
 * @throws {SwarmError} InvalidArgument with the same message as Docker.
 */
export function resolveAddresses(
  requested: {
    readonly listenAddr: string
    readonly advertiseAddr: string
    readonly dataPathAddr: string
    readonly defaultAdvertiseAddr: string | undefined
  },
  interfaces: readonly NetworkInterface[],
): ResolvedAddresses {
  const listen = resolveListen(requested.listenAddr, interfaces)
  const requestedHost =
    requested.advertiseAddr === '' ? (requested.defaultAdvertiseAddr ?? '') : requested.advertiseAddr
  const advertise = resolveAdvertise(requestedHost, listen, interfaces)
  const local = chooseLocalAddress(listen, advertise.host, interfaces)
  // Called only to validate the flag.
  dataPathAddress(requested.dataPathAddr, interfaces)
  return { listen, advertise, dataPath: requested.dataPathAddr, local }
}

export function formatHostPort({ host, port }: HostPort): string {
  return isIP(host) === 6 ? `[${host}]:${port}` : `${host}:${port}`
}

/** Parses `host`, `host:port` or `[v6]:port`. The host may be empty. Returns undefined for other formats. */
export function parseHostPort(text: string, defaultPort: number): HostPort | undefined {
  if (isIP(text) !== 0) return { host: text, port: defaultPort }
  const match = /^(?:\[([^\]]*)\]|([^:]*))(?::(\d{1,5}))?$/.exec(text)
  if (match === null) return undefined
  const port = match[3] === undefined ? defaultPort : Number(match[3])
  return port > 65535 ? undefined : { host: match[1] ?? match[2] ?? '', port }
}

function resolveListen(text: string, interfaces: readonly NetworkInterface[]): HostPort {
  const parsed = parseHostPort(text, defaultClusterPort)
  if (parsed === undefined || parsed.host === '') throw badRequest(listenHint)
  const host = findInterfaceAddress(parsed.host, interfaces) ?? parsed.host
  if (isIP(host) === 0) throw badRequest(listenHint)
  return { host, port: parsed.port }
}

function resolveAdvertise(
  requested: string,
  listen: HostPort,
  interfaces: readonly NetworkInterface[],
): HostPort {
  if (requested !== '') {
    const parsed = parseHostPort(requested, listen.port)
    if (parsed === undefined || parsed.host === '') throw badRequest(advertiseHint)
    const host = findInterfaceAddress(parsed.host, interfaces) ?? parsed.host
    if (isIP(host) === 0 || isWildcard(host)) throw badRequest(advertiseHint)
    return { host, port: parsed.port }
  }
  return { host: isWildcard(listen.host) ? detectAddress(interfaces) : listen.host, port: listen.port }
}

/**
 * Returns the address to which other nodes send container traffic.
 * @param text an address or an interface name. If it is empty, the result is empty too, and other nodes use the address
 * from which this node connects to the managers.
 * @throws {SwarmError} InvalidArgument with Docker's text, also if the interface currently has no address.
 */
export function dataPathAddress(text: string, interfaces: readonly NetworkInterface[]): string {
  if (text === '') return ''
  const host = findInterfaceAddress(text, interfaces) ?? text
  if (isIP(host) === 0 || isWildcard(host)) throw badRequest(dataPathHint)
  return host
}

function chooseLocalAddress(
  listen: HostPort,
  advertisedIp: string,
  interfaces: readonly NetworkInterface[],
): string {
  if (!isWildcard(listen.host)) return listen.host
  if (interfaces.some(({ addresses }) => addresses.includes(advertisedIp))) return advertisedIp
  try {
    return detectAddress(interfaces)
  } catch {
    throw badRequest(
      "must specify a listening address because the address to advertise is not recognized as a system address, and a system's IP address to use could not be uniquely identified",
    )
  }
}

/**
 * Refreshes a node's saved addresses on restart, because the machine's addresses may have changed. An address that was
 * auto-detected, or given as an interface name, is resolved again.
 * @param state the saved addresses. `advertiseFrom` is the `--advertise-addr` that the user passed to init or join.
 */
export function refreshAddresses<
  S extends {
    readonly listenAddr: string
    readonly advertiseAddr: string
    readonly dataPathAddr: string
    readonly localAddr: string
    readonly advertiseFrom?: string
  },
>(state: S, interfaces: readonly NetworkInterface[], defaultAdvertiseAddr: string | undefined): S {
  const advertised = parseHostPort(state.advertiseAddr, defaultClusterPort)
  const listen = parseHostPort(state.listenAddr, defaultClusterPort)
  if (advertised === undefined || listen === undefined) return state
  const host = refreshHost(advertised.host, state.advertiseFrom, interfaces, defaultAdvertiseAddr)
  if (host === advertised.host) return state
  const moved = (address: string) => (address === advertised.host ? host : address)
  return {
    ...state,
    advertiseAddr: formatHostPort({ ...advertised, host }),
    listenAddr: formatHostPort({ ...listen, host: moved(listen.host) }),
    dataPathAddr: moved(state.dataPathAddr),
    localAddr: moved(state.localAddr),
  }
}

function refreshHost(
  known: string,
  from: string | undefined,
  interfaces: readonly NetworkInterface[],
  defaultAdvertiseAddr: string | undefined,
): string {
  const isHere = interfaces.some(({ addresses }) => addresses.includes(known))
  // If the user gave a literal address, keep it even if no local interface has it, because the node may be behind NAT.
  const text = defaultAdvertiseAddr ?? (isHere ? undefined : from)
  const requested = text === undefined ? undefined : parseHostPort(text, defaultClusterPort)?.host
  try {
    if (text === '') return isWildcard(known) ? known : detectAddress(interfaces)
    if (requested === undefined || requested === '') return known
    const host = findInterfaceAddress(requested, interfaces) ?? requested
    return isIP(host) === 0 || isWildcard(host) ? known : host
  } catch (error) {
    if (error instanceof SwarmError) return known
    throw error
  }
}

/**
 * Returns an interface's address, preferring IPv4, or undefined if there is no such interface. Throws if the interface
 * has no usable address, or if the choice is ambiguous.
 */
function findInterfaceAddress(name: string, interfaces: readonly NetworkInterface[]): string | undefined {
  const device = interfaces.find((candidate) => candidate.name === name)
  if (device === undefined) return undefined
  for (const version of [4, 6]) {
    const usable = selectUsable(device.addresses, version)
    if (usable.length > 1) {
      throw badRequest(
        `interface ${name} has more than one IPv${version} address (${usable[0]} and ${usable[1]})`,
      )
    }
    if (usable[0] !== undefined) return usable[0]
  }
  throw badRequest(`interface ${name} has no usable IPv4 or IPv6 address`)
}

/** Detects the address to advertise. Prefers physical interfaces and IPv4, and throws if that is ambiguous. */
function detectAddress(interfaces: readonly NetworkInterface[]): string {
  const outward = interfaces.filter(({ isLoopback }) => !isLoopback)
  const devices = outward.filter(({ isDevice }) => isDevice)
  const usable = (from: readonly NetworkInterface[], version: number) =>
    from.flatMap(({ name, addresses }) =>
      selectUsable(addresses, version).map((address) => ({ name, address })),
    )
  for (const from of [devices, outward]) {
    for (const version of [4, 6]) {
      const [first, second] = usable(from, version)
      if (first === undefined) continue
      if (second === undefined) return first.address
      const where =
        first.name === second.name
          ? `on interface ${first.name} (${first.address} and ${second.address})`
          : `on different interfaces (${first.address} on ${first.name} and ${second.address} on ${second.name})`
      throw badRequest(
        `could not choose an IP address to advertise since this system has multiple addresses ${where}`,
      )
    }
  }
  throw badRequest("could not find the system's IP address")
}

function selectUsable(addresses: readonly string[], version: number): readonly string[] {
  return addresses.filter((address) => isIP(address) === version && !isLinkLocal(address))
}

function isLinkLocal(address: string): boolean {
  return address.startsWith('169.254.') || /^fe[89ab]/i.test(address)
}
