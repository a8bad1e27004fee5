import { isIPv6 } from 'node:net'
import {
  ethertypeOf,
  ipPacket,
  vxlanFrame,
  type Packet,
  type Transport,
  type VxlanHeader,
} from './packets.js'
import { globalAddresses, type Place } from './place.js'

/** One address and port at which a probe can try to reach a target. */
export interface Destination {
  /** A probe counts as delivered if it arrives in one of these namespaces. */
  readonly places: readonly Place[]
  readonly address: string
  readonly port: number
  /** If set, the probe is wrapped in a VXLAN frame and sent to each of the node's addresses. */
  readonly vxlan?: VxlanHeader & { readonly source: string; readonly nodeAddresses: readonly string[] }
}

export interface Probe {
  readonly sender: string
  readonly hasNetRaw: boolean
  readonly target: string
  readonly destination: Destination
  readonly transport: Transport
  /** True if the probe's source address does not belong to its sender. */
  readonly isForged: boolean
  readonly number: number
  /** The input line that makes `send.pl` send this probe. */
  readonly line: string
}

export interface Scene {
  readonly senders: ReadonlyMap<string, Place>
  readonly targets: ReadonlyMap<string, readonly Destination[]>
  /** The source addresses that senders try to forge. */
  readonly trustedAddresses: readonly string[]
}

export const hasArrived = ({ destination, number }: Probe): boolean =>
  destination.places.some(({ arrived }) => arrived.has(number))

/**
 * How a probe is sent: through a socket on an interface (`-` lets the kernel choose), or as a raw frame to a next hop.
 */
type Route = { readonly source: string; readonly isForged: boolean } & (
  | { readonly device: string }
  | { readonly ifindex: number; readonly mac: string }
)

export const vxlanPort = 4789
/** A VXLAN ID that none of the swarm's networks uses. */
const foreignVxlanId = 77
let lastNumber = 0

/** Sends probes from every sender to every target over every available route, with and without NET_RAW. */
export async function sendProbes({ senders, targets, trustedAddresses }: Scene): Promise<readonly Probe[]> {
  const sent: Probe[][] = []
  for (const [sender, place] of senders) {
    for (const [hasNetRaw, routes] of await routesFrom(place, trustedAddresses)) {
      const probes = [...targets].flatMap(([target, destinations]) =>
        destinations.flatMap((destination) =>
          routes
            .flatMap((route) => probesOn(route, destination))
            .map((probe) => ({ sender, hasNetRaw, target, destination, ...probe })),
        ),
      )
      await place.send(
        probes.map(({ line }) => line),
        hasNetRaw,
      )
      sent.push(probes)
    }
  }
  return sent.flat()
}

async function routesFrom(place: Place, trusted: readonly string[]): Promise<Map<boolean, readonly Route[]>> {
  const [interfaces, links] = await Promise.all([place.interfaces(), place.links()])
  const own = new Set(globalAddresses(interfaces))
  const sources = [...new Set([...own, ...trusted])].map((source) => ({ source, isForged: !own.has(source) }))
  const sockets = [
    ...sources.map((source) => ({ ...source, device: '-' })),
    ...['-', ...interfaces.map(({ ifname }) => ifname)].map((device) => ({
      source: '-',
      isForged: false,
      device,
    })),
  ]
  const frames = links.flatMap((link) => sources.map((source) => ({ ...source, ...link })))
  return new Map([
    [false, sockets],
    [true, [...sockets, ...frames]],
  ])
}

function probesOn(route: Route, { address, port, vxlan }: Destination) {
  const outerAddresses = (vxlan?.nodeAddresses ?? [address]).filter(
    (to) => route.source === '-' || isIPv6(to) === isIPv6(route.source),
  )
  return outerAddresses.flatMap((to) =>
    (['tcp', 'udp'] as const).flatMap((transport) => {
      const number = ++lastNumber
      const payload = Buffer.from(`probe-${String(number).padStart(8, '0')}`)
      const packet = {
        transport,
        source: route.source,
        sourcePort: 10_000 + (number % 20_000),
        address,
        port,
        payload,
      }
      const probe = (line: string) => ({ transport, isForged: route.isForged, number, line })
      if (vxlan === undefined) return probe(lineOf(route, packet))
      const inner = { ...packet, source: vxlan.source }
      const frame = vxlanFrame(vxlan, inner)
      const outer = { ...packet, transport: 'udp', address: to, port: vxlanPort, payload: frame } as const
      if (!('device' in route)) return probe(lineOf(route, outer))
      // With segmentation offload, a packet filter sees only the harmless first datagram.
      const both = Buffer.concat([vxlanFrame({ ...vxlan, vxlanId: foreignVxlanId }, inner), frame])
      return [probe(lineOf(route, outer)), probe(lineOf(route, { ...outer, payload: both }, frame.length))]
    }),
  )
}

function lineOf(route: Route, packet: Packet, segmentSize = 0): string {
  const { transport, source, address, port, payload } = packet
  return 'device' in route
    ? `socket ${transport} ${source} ${route.device} ${address} ${port} ${segmentSize} ${payload.toString('hex')}`
    : `frame ${route.ifindex} ${route.mac} ${ethertypeOf(address)} ${ipPacket(packet).toString('hex')}`
}
