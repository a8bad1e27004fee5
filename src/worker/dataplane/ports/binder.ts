import { existsSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { isDeepStrictEqual } from 'node:util'
import Type from 'typebox'
import { sleep, type Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { NodeCondition } from '../../../model/nodes/node-condition.js'
import { formatPort } from '../../../model/networks/host-ports.js'
import { isIpv6 } from '../addresses.js'
import type { BootFile } from '../boot-file.js'
import {
  claimKey,
  type ClaimedPort,
  type ReservedAddresses,
  type ReservedPorts,
  type HostPortClaim,
} from '../plan/published.js'
import { includesAddress, isSingleIpv4, localAddresses, type Interfaces } from './local-addresses.js'
import type { Ipv6Proxy } from './ipv6-proxy.js'
import type { KeptPorts } from './kept-ports.js'
import { isOnLoopback } from './listening-sockets.js'
import { bindProblem, isOwnAddress, reserve, takenProblem } from './sockets.js'

export interface PortBinderOptions {
  readonly env: Env
  /** Reserves the ports on the host's IPv6 addresses. */
  readonly proxy: Pick<Ipv6Proxy, 'update'>
  /** Tells the next skepd which addresses this one had reserved, by `claimKey`. */
  readonly file?: Pick<BootFile<ReservedRecord>, 'read' | 'write' | 'remove'>
  /** The ports to leave to the host processes that had them first. */
  readonly kept?: KeptPorts
  /** Lists the host's network interfaces. Tests replace it. */
  readonly interfaces?: () => Interfaces
}

export const ReservedRecordSchema = Type.Record(Type.String(), Type.Array(Type.String()))
type ReservedRecord = Readonly<Record<string, ReservedAddresses>>

/** A host port and the sockets that reserve it. */
interface PortReservation {
  claim: HostPortClaim
  /** The sockets by bound IPv4 address, which may be the wildcard. */
  readonly sockets: Map<string, { close(): void }>
  /** The addresses of both families on which the port is reserved. */
  reserved: ReservedAddresses
  /** The IPv4 addresses that another process bound while skepd restarted. They stay published. */
  takenByOthers: ReservedAddresses
  /** The error for each address on which the port could not be reserved. */
  readonly problems: Map<string, string>
}

/**
 * Retry timing for binding a port that skepd has just released. The port can stay busy for a moment while a child
 * process starts, because the child holds copies of all sockets between `fork` and `exec`.
 */
const release = { waitMs: 1000, pauseMs: 5 }

/**
 * Reserves published ports by binding sockets to them, so that no other process can take them. Also detects ports that
 * another process already uses: `--publish 22:22` must not cut off ssh.
 */
export class PortBinder {
  readonly #env: Env
  readonly #proxy: PortBinderOptions['proxy']
  readonly #file: PortBinderOptions['file']
  readonly #kept: KeptPorts | undefined
  /** The content of `#file`. Undefined until it has been read. */
  #saved: ReservedRecord | undefined
  readonly #interfaces: () => Interfaces
  readonly #reservations = new Map<string, PortReservation>()
  readonly #calls = new SerialQueue()
  /** The monotonic time until which each just-released port may still appear to be in use, keyed by `formatPort`. */
  readonly #releasedUntilMs = new Map<string, number>()

  constructor({ env, proxy, file, kept, interfaces = networkInterfaces }: PortBinderOptions) {
    this.#env = env
    this.#proxy = proxy
    this.#file = file
    this.#kept = kept
    this.#interfaces = interfaces
  }

  /**
   * Reserves exactly these ports and releases all others. Retries ports that were in use before, except those that
   * `KeptPorts` leaves to a host process.
   * @param isComplete false if claims may be missing, as just after a restart. The IPv6 proxy then stays as it is.
   * @returns the addresses on which each port is reserved.
   */
  reserve(claims: readonly HostPortClaim[], isComplete = true): Promise<ReservedPorts> {
    // Serializes calls, because concurrent ones would collide with each other's sockets.
    return this.#calls.run(() => this.#reserveAll(claims, isComplete))
  }

  /** Returns why a claimed port could not be reserved. Undefined if it is reserved on at least one address. */
  problem(claim: ClaimedPort): string | undefined {
    const reservation = this.#reservations.get(claimKey(claim))
    return reservation === undefined || reservation.reserved.length > 0
      ? undefined
      : [...reservation.problems.values()][0]
  }

  async #reserveAll(claims: readonly HostPortClaim[], isComplete: boolean): Promise<ReservedPorts> {
    const desired = new Map(claims.map((claim) => [claimKey(claim), claim]))
    const saved = (this.#saved ??= (await this.#file?.read()) ?? {})
    this.#releasedUntilMs.clear()
    for (const [key, { claim, sockets }] of this.#reservations) {
      if (desired.has(key)) continue
      for (const socket of sockets.values()) socket.close()
      if (sockets.size > 0)
        this.#releasedUntilMs.set(formatPort(claim), this.#env.monotonicMs() + release.waitMs)
      this.#reservations.delete(key)
    }
    // List the interfaces at most once, because listing takes many milliseconds with hundreds of containers.
    let listed: Interfaces | undefined
    const interfaces = () => (listed ??= this.#interfaces())
    for (const [key, claim] of desired) {
      const reservation: PortReservation = this.#reservations.get(key) ?? {
        claim,
        sockets: new Map(),
        reserved: [],
        takenByOthers: [],
        problems: new Map(),
      }
      this.#reservations.set(key, reservation)
      reservation.claim = claim
      reservation.problems.clear()
      if (claim.protocol !== 'sctp') await this.#reserveIpv4(reservation, interfaces)
      // Keep publishing an address that another process bound while skepd restarted. Otherwise any user of the host
      // could take over the port's clients.
      const { problems } = reservation
      reservation.takenByOthers = (saved[key] ?? []).filter((address) =>
        address === any4 ? problems.size > 0 : problems.has(address),
      )
      if (reservation.takenByOthers.length > 0) problems.clear()
    }
    const proxied = isComplete ? await this.#reserveIpv6(interfaces) : undefined
    const reserved = new Map<string, ReservedAddresses>()
    for (const [key, reservation] of this.#reservations) {
      const addresses =
        reservation.claim.protocol === 'sctp'
          ? sctpAddresses(reservation, interfaces)
          : [
              ...reservation.sockets.keys(),
              ...reservation.takenByOthers,
              ...(proxied?.get(reservation) ?? []).map(({ address }) => address),
            ]
      // Keep the same array while nothing changes, because the port's rules are cached by its identity.
      if (!isDeepStrictEqual(addresses, reservation.reserved)) reservation.reserved = addresses
      if (addresses.length > 0) reserved.set(key, reservation.reserved)
    }
    if (isComplete) await this.#save(Object.fromEntries(reserved))
    return reserved
  }

  /**
   * Records the ports that the last `reserve` found in use by host processes (see `KeptPorts`). Call it only if that
   * call had all ports of the routing mesh. Never rejects, because the other ports must work on a full disk too.
   */
  async keepRefused(): Promise<void> {
    const refused = [...this.#reservations.values()].flatMap(({ claim, takenByOthers, problems }) =>
      problems.size > 0 && takenByOthers.length === 0 && !claim.isHostMode ? claim : [],
    )
    await this.#kept?.update(refused).catch((error: unknown) => {
      this.#env.log.warn({ err: error }, 'ports: cannot record which programs have published ports; retrying')
    })
  }

  async #save(reserved: ReservedRecord): Promise<void> {
    if (isDeepStrictEqual(reserved, this.#saved)) return
    this.#saved = reserved
    await (Object.keys(reserved).length === 0 ? this.#file?.remove() : this.#file?.write(reserved))
  }

  /** One entry for each port that could not be reserved on some or all of this node's addresses. */
  get conditions(): readonly NodeCondition[] {
    return [...this.#reservations.values()].flatMap(({ claim, reserved, takenByOthers, problems }) => {
      const port = formatPort(claim)
      if (takenByOthers.length > 0)
        return {
          port,
          isFault: false,
          text: `Another program listens on the published port ${port}. It gets no clients.`,
        }
      if (problems.size === 0) return []
      const addresses = [...problems.keys()]
      const where = reserved.length === 0 ? 'on this node' : `at ${addresses.join(', ')}`
      // A process on a loopback address, such as a DNS stub, takes no clients from other hosts.
      const isFault = reserved.length === 0 || !addresses.every((address) => isOnLoopback({ address }))
      return {
        port,
        isFault,
        text: `Port ${port} is not published ${where}: ${[...new Set(problems.values())].join(', ')}.`,
      }
    })
  }

  close(): void {
    for (const { sockets } of this.#reservations.values()) {
      for (const socket of sockets.values()) socket.close()
    }
    this.#reservations.clear()
  }

  async #reserveIpv4(reservation: PortReservation, interfaces: () => Interfaces): Promise<void> {
    const { claim, sockets, problems } = reservation
    if (claim.at.length === 0 && sockets.has(any4)) return
    if (claim.at.length === 0 && sockets.size === 0 && (await this.#open(reservation, any4)) === undefined)
      return
    // Bind each address separately: another process, such as a DNS server, may have the port on just one of them.
    const addresses = listAddresses(claim, interfaces).filter((address) => !isIpv6(address))
    // Node.js does not list an interface without a carrier, such as a `docker0` that has no containers.
    for (const address of addressLists(claim).flat().filter(isSingleIpv4)) {
      if (addresses.includes(address) || !isClaimed(claim, address, interfaces)) continue
      if (await isOwnAddress(this.#env, address)) addresses.push(address)
    }
    for (const [address, socket] of sockets) {
      if (addresses.includes(address)) continue
      socket.close()
      sockets.delete(address)
    }
    for (const address of addresses) {
      const problem = sockets.has(address) ? undefined : await this.#open(reservation, address)
      if (problem !== undefined) problems.set(address, problem)
    }
  }

  /** Tells the IPv6 proxy where to listen. Returns the sockets that it could open, by reservation. */
  async #reserveIpv6(interfaces: () => Interfaces) {
    const reservations = [...this.#reservations.values()]
    const all = reservations.length === 0 ? [] : localAddresses(interfaces(), []).filter(isIpv6)
    const sockets = reservations.flatMap((reservation) => {
      const { protocol, port, at, to, isIpv4Only } = reservation.claim
      if (protocol === 'sctp' || all.length === 0) return []
      // A UDP socket on the wildcard could reply from another address than the one that its client used.
      const everywhere = protocol === 'udp' ? all : [any6]
      const byDefault = isIpv4Only ? all.filter((address) => address === '::1') : everywhere
      const addresses =
        at.length === 0 ? byDefault : listAddresses(reservation.claim, interfaces).filter(isIpv6)
      for (const address of addresses)
        if (this.#kept?.has(reservation.claim, address)) reservation.problems.set(address, takenProblem)
      return addresses
        .filter((address) => !reservation.problems.has(address))
        .map((address) => ({ reservation, protocol, address, port, to }))
    })
    const problems = await this.#proxy.update(sockets)
    for (const [at, { reservation, address }] of sockets.entries())
      if (problems[at]) reservation.problems.set(address, problems[at])
    return groupBy(
      sockets.filter((_, at) => !problems[at]),
      ({ reservation }) => reservation,
    )
  }

  /** Reserves a port on one IPv4 address. @returns the reason if the port cannot be bound. */
  async #open(reservation: PortReservation, address: string): Promise<string | undefined> {
    const { claim, sockets } = reservation
    if (this.#kept?.has(claim, address)) return takenProblem
    try {
      const protocol = claim.protocol === 'udp' ? 'udp' : 'tcp'
      sockets.set(address, await reserve(this.#env, { protocol, address, port: claim.port }))
      return undefined
    } catch (error) {
      if (this.#env.monotonicMs() >= (this.#releasedUntilMs.get(formatPort(claim)) ?? -Infinity))
        return bindProblem(error)
      await sleep(this.#env, release.pauseMs)
      return this.#open(reservation, address)
    }
  }
}

const any6 = '::'
const any4 = '0.0.0.0'

/**
 * Returns the host addresses to bind. If the port belongs to one container (`--publish 127.0.0.2:80:80`), the requested
 * addresses are used as given. Checking them against `interfaces` would drop valid ones, such as 127.0.0.2 or the
 * address of an idle `docker0`.
 */
function listAddresses(claim: HostPortClaim, interfaces: () => Interfaces): readonly string[] {
  if (claim.isHostMode && claim.at.length > 0) return claim.at
  const listed = localAddresses(interfaces(), addressLists(claim).flat())
  return listed.filter((address) => isClaimed(claim, address, interfaces))
}

const addressLists = ({ at, limits = [] }: HostPortClaim) => (at.length === 0 ? limits : [at, ...limits])

function isClaimed(claim: HostPortClaim, address: string, interfaces: () => Interfaces): boolean {
  return addressLists(claim).every((list) => includesAddress(interfaces(), list, address))
}

/**
 * Returns the addresses on which to publish an SCTP port. Node.js has no SCTP sockets, so the port cannot be reserved,
 * and conflicts go undetected.
 */
function sctpAddresses(reservation: PortReservation, interfaces: () => Interfaces): ReservedAddresses {
  const { at, isIpv4Only } = reservation.claim
  if (existsSync('/proc/sys/net/netfilter/nf_conntrack_sctp_timeout_established')) {
    if (at.length > 0) return listAddresses(reservation.claim, interfaces)
    return isIpv4Only ? [any4] : [any4, any6]
  }
  reservation.problems.set('', 'the kernel cannot translate SCTP connections')
  return []
}
