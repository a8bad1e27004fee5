// Compares the sockets of a container with the ports that Skep sends connections to. Pure.
import type { PortFault } from '../../../model/objects.js'
import { proxyNetwork, parseRoutes } from '../../../model/services/sites.js'
import { withoutPrefix } from '../../../model/networks/ip.js'
import { isIpv6, isWildcard, resolverAddress } from '../../dataplane/addresses.js'
import { gatewayNetworkId, type LocalEndpoint } from '../../dataplane/local-endpoint.js'
import { isOnLoopback, type ListeningSocket } from '../../dataplane/ports/listening-sockets.js'
import type { AssignedTask } from '../interface.js'

/** A port of a container that a proxy or the routing mesh dials. */
export interface DialledPort {
  /** Protocol and port number, such as `tcp/80`. */
  readonly port: string
  /** The IPv4 address that is dialled. Undefined if Skep does not choose it. */
  readonly address?: string | undefined
  /** True for the port of a route, and the predecessor's main port. A container may leave other ports closed. */
  readonly isRequired?: boolean
}

/** Sends the connections for a dialled address to the address on which the server listens. */
export interface Redirect {
  readonly port: string
  readonly from: string
  readonly to: string
}

export interface PortCheck {
  readonly isReady: boolean
  /** False while a dialled port is closed. */
  readonly isComplete: boolean
  readonly redirects: readonly Redirect[]
  /** Absent if the container is ready, will count as ready once `isLate` is set, or may not be a server at all. */
  readonly fault?: PortFault
}

/** Start of Linux's default ephemeral port range. A UDP socket in this range is probably a client, not a server. */
const firstEphemeralPort = 32_768
const maxNamedSockets = 3

export const isTcp = ({ port }: { readonly port: string }): boolean => port.startsWith('tcp/')
export const parsePortNumber = (port: string): number => Number(port.split('/')[1])

/** @param endpoints the interfaces of the task's container. */
export function listDialledPorts(
  task: AssignedTask,
  endpoints: readonly LocalEndpoint[],
): readonly DialledPort[] {
  const [proxied] = task.networks.find(({ network }) => network.id === proxyNetwork.id)?.addresses ?? []
  const [published] = endpoints.find(({ networkId }) => networkId === gatewayNetworkId)?.addresses ?? []
  return [
    ...parseRoutes(task.serviceAnnotations.labels).map(({ port }) => ({
      port: `tcp/${port}`,
      address: proxied && withoutPrefix(proxied),
      isRequired: true,
    })),
    ...(task.endpoint?.ports ?? []).flatMap(({ Protocol, TargetPort = 0 }) =>
      Protocol === 'sctp'
        ? []
        : { port: `${Protocol === 'udp' ? 'udp' : 'tcp'}/${TargetPort}`, address: published },
    ),
  ]
}

/**
 * Returns the ports to check, with the predecessor's main port marked as required. Clients still use that one, so
 * another open port, such as one for metrics, is not enough.
 * @param mainPort the `mainPort` of the predecessor.
 */
export function listAwaitedPorts(
  dialled: readonly DialledPort[],
  mainPort: number | undefined,
): readonly DialledPort[] {
  const isMain = (dialledPort: DialledPort) =>
    isTcp(dialledPort) && parsePortNumber(dialledPort.port) === mainPort
  return dialled.map((dialledPort) =>
    isMain(dialledPort) ? { ...dialledPort, isRequired: true } : dialledPort,
  )
}

/**
 * Decides whether a container is ready. It must listen on all dialled ports, or on any TCP port if there are none.
 * @param isHealthy the container has passed its health check. It then needs only one of its published ports, or no
 * socket at all.
 * @param isLate the container has had time to start. It then needs only one of its published ports, and a UDP server
 * counts too.
 */
export function checkPorts(
  ports: readonly DialledPort[],
  sockets: readonly ListeningSocket[],
  { isHealthy, isLate }: { readonly isHealthy: boolean; readonly isLate: boolean },
): PortCheck {
  const servers = sockets.filter(
    (socket) =>
      socket.address !== resolverAddress &&
      (isTcp(socket) || parsePortNumber(socket.port) < firstEphemeralPort),
  )
  if (ports.length === 0) {
    const isReady = servers.some((socket) => !isOnLoopback(socket) && (isLate || isTcp(socket)))
    const local = isReady ? [] : servers.filter(isTcp)
    return { isReady, isComplete: isReady, redirects: [], ...(local.length > 0 && { fault: onlyAt(local) }) }
  }
  const ways = ports.map((port) => wayTo(port, sockets))
  const closed = ports.filter((_, at) => ways[at] === undefined)
  const result = { isComplete: closed.length === 0, redirects: ways.flatMap((way) => way ?? []) }
  const required = closed.find(({ isRequired }) => isRequired)
  const [first] = closed
  if (required !== undefined)
    return { ...result, isReady: false, fault: classifyPortFault(required, servers) }
  if (first === undefined || (isHealthy && servers.length === 0)) return { ...result, isReady: true }
  if (closed.length < ports.length) return { ...result, isReady: isHealthy || isLate }
  return { ...result, isReady: false, fault: classifyPortFault(first, servers) }
}

/** Returns the redirect that a port needs, if any. Undefined if no connection can reach it. */
function wayTo(
  { port, address }: DialledPort,
  sockets: readonly ListeningSocket[],
): readonly Redirect[] | undefined {
  const open = sockets.filter((socket) => socket.port === port && !isOnLoopback(socket))
  if (address === undefined) return open.length > 0 ? [] : undefined
  const bound = open.flatMap((socket) => (socket.isIpv6Only ? [] : socket.address))
  if (bound.some((other) => other === address || isWildcard(other))) return []
  const to = bound.find((other) => !isIpv6(other))
  return to === undefined ? undefined : [{ port, from: address, to }]
}

function classifyPortFault({ port }: DialledPort, servers: readonly ListeningSocket[]): PortFault {
  const samePort = servers.filter((socket) => socket.port === port)
  if (samePort.length > 0) return onlyAt(samePort)
  if (servers.length === 0) return { text: `does not listen on port ${portText(port)}` }
  const others = listText(
    servers.map((socket) => (isOnLoopback(socket) ? socketText(socket) : portText(socket.port))),
  )
  return { text: `listens on ${others}, not on ${portText(port)}`, listensElsewhere: true }
}

const onlyAt = (sockets: readonly ListeningSocket[]): PortFault => ({
  text: `listens on ${listText(sockets.map(socketText))} only`,
  listensElsewhere: true,
})

const portText = (port: string) => `${parsePortNumber(port)}${isTcp({ port }) ? '' : '/udp'}`
const socketText = ({ address, port }: ListeningSocket) =>
  `${isIpv6(address) ? `[${address}]` : address}:${portText(port)}`
const listText = (texts: readonly string[]) =>
  [...new Set(texts)].sort().slice(0, maxNamedSockets).join(' and ')
