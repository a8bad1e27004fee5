import { existsSync } from 'node:fs'
import { networkInterfaces } from 'node:os'
import { isDeepStrictEqual } from 'node:util'
import { sleep, type Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { isIpv6 } from '../addresses.js'
import { claimKey, type HeldAddresses, type HeldPorts, type HostPortClaim } from '../plan/published.js'
import { localAddresses, type Interfaces } from './local-addresses.js'
import { openForwarding, type ForwardingSocket } from './sockets.js'

export interface PortHolderOptions {
  readonly env: Env
  /** Lists the host's network interfaces. Tests replace it. */
  readonly interfaces?: () => Interfaces
}

/** A host port and the sockets that reserve it. */
interface Holding {
  readonly claim: HostPortClaim
  /** The sockets by bound address, which may be the wildcard `::` or `0.0.0.0`. */
  readonly sockets: Map<string, ForwardingSocket>
  /** The error for each address on which the port could not be reserved. */
  problems: ReadonlyMap<string, string>
}

/**
 * Retry timing for binding a port that skepd has just released. The port can stay busy for a moment if another thread
 * is spawning a child process, because the child holds copies of all sockets between `fork` and `exec`.
 */
const release = { waitMs: 1000, pauseMs: 5 }

const portOf = ({ protocol, port }: HostPortClaim) => `${port}/${protocol}`

/**
 * Reserves published ports by binding sockets to them, so that no other program can take them. Also detects ports that
 * another program already uses: `--publish 22:22` must not cut off ssh.
 */
export class PortHolder {
  readonly #env: Env
  readonly #interfaces: () => Interfaces
  readonly #holdings = new Map<string, Holding>()
  readonly #calls = new SerialQueue()
  /** The monotonic time until which each just-released port may still appear to be in use, keyed by `portOf`. */
  readonly #releasedUntilMs = new Map<string, number>()

  constructor({ env, interfaces = networkInterfaces }: PortHolderOptions) {
    this.#env = env
    this.#interfaces = interfaces
  }

  /**
   * Reserves exactly these ports and releases all others. Retries ports that were in use before.
   * @returns the addresses on which each port is reserved.
   */
  hold(claims: readonly HostPortClaim[]): Promise<HeldPorts> {
    // Serializes calls, because concurrent ones would collide with each other's sockets.
    return this.#calls.run(() => this.#holdAll(claims))
  }

  /** Returns why a claimed port could not be reserved. Undefined if it is reserved on at least one address. */
  problem(claim: HostPortClaim): string | undefined {
    const holding = this.#holdings.get(claimKey(claim))
    return holding === undefined || holding.sockets.size > 0 ? undefined : [...holding.problems.values()][0]
  }

  async #holdAll(claims: readonly HostPortClaim[]): Promise<HeldPorts> {
    const desired = new Map(claims.map((claim) => [claimKey(claim), claim]))
    this.#releasedUntilMs.clear()
    for (const [key, { claim, sockets }] of this.#holdings) {
      if (desired.has(key) && isDeepStrictEqual(desired.get(key)?.container, claim.container)) continue
      for (const socket of sockets.values()) socket.close()
      if (sockets.size > 0) this.#releasedUntilMs.set(portOf(claim), this.#env.monotonicMs() + release.waitMs)
      this.#holdings.delete(key)
    }
    // List the interfaces only when needed, because listing takes many milliseconds with hundreds of containers.
    let listed: Interfaces | undefined
    const interfaces = () => (listed ??= this.#interfaces())
    const held = new Map<string, HeldAddresses>()
    for (const [key, claim] of desired) {
      const holding = this.#holdings.get(key) ?? { claim, sockets: new Map(), problems: new Map() }
      this.#holdings.set(key, holding)
      const addresses =
        claim.protocol === 'sctp' ? sctpAddresses(holding, interfaces) : await this.#hold(holding, interfaces)
      if (addresses !== undefined) held.set(key, addresses)
    }
    return held
  }

  /** One message for each port that could not be published on some or all of this node's addresses. */
  get warnings(): readonly string[] {
    return [...this.#holdings.values()].flatMap(({ claim: { protocol, port }, sockets, problems }) => {
      const reasons = [...new Set(problems.values())]
      if (reasons.length === 0) return []
      const where = sockets.size === 0 ? 'on this node' : `at ${[...problems.keys()].join(', ')}`
      return [`Port ${port}/${protocol} is not published ${where}: ${reasons.join(', ')}.`]
    })
  }

  close(): void {
    for (const { sockets } of this.#holdings.values()) {
      for (const socket of sockets.values()) socket.close()
    }
    this.#holdings.clear()
  }

  async #hold(holding: Holding, interfaces: () => Interfaces): Promise<HeldAddresses | undefined> {
    const { claim, sockets } = holding
    if (claim.at.length === 0 && (sockets.has(any6) || sockets.has(any4))) return 'all'
    if (claim.at.length === 0 && sockets.size === 0) {
      const hasIpv6 = Object.values(interfaces()).some((infos) =>
        infos?.some(({ address }) => isIpv6(address)),
      )
      holding.problems = new Map()
      if ((await this.#open(holding, hasIpv6 ? any6 : any4, '127.0.0.1')) === undefined) return 'all'
    }
    // Bind each address separately: another program, such as a DNS server, may have the port on just one of them.
    const addresses = addressesOf(claim, interfaces)
    for (const [address, socket] of sockets) {
      if (addresses.includes(address)) continue
      socket.close()
      sockets.delete(address)
    }
    const problems = new Map<string, string>()
    for (const address of addresses) {
      if (sockets.has(address)) continue
      const target = addresses.find((other) => other !== '::1') ?? '127.0.0.1'
      const problem = await this.#open(holding, address, target)
      if (problem !== undefined) problems.set(address, problem)
    }
    holding.problems = problems
    return sockets.size === 0 ? undefined : [...sockets.keys()]
  }

  /**
   * Reserves a port on one address by binding a socket to it. nftables normally DNATs connections before they reach the
   * socket, except those to `::1`. The socket proxies these to the container if the port belongs to just one, and
   * otherwise to `target`, a host address where DNAT does apply. Any other connection means that the nftables rules are
   * missing. It is refused, because proxying it would cause a loop.
   * @returns the reason if the port cannot be bound.
   */
  async #open(holding: Holding, address: string, target: string): Promise<string | undefined> {
    const { claim, sockets } = holding
    try {
      const socket = await openForwarding(this.#env, {
        protocol: claim.protocol === 'udp' ? 'udp' : 'tcp',
        address,
        port: claim.port,
        ipv6Only: claim.at.length > 0 && isIpv6(address),
        to: claim.container ?? { host: target, port: claim.port },
        onlyFrom: '::1',
      })
      sockets.set(address, socket)
      return undefined
    } catch (error) {
      const { code, message } = error as NodeJS.ErrnoException
      if (code !== 'EADDRINUSE') return message
      if (this.#env.monotonicMs() >= (this.#releasedUntilMs.get(portOf(claim)) ?? -Infinity))
        return 'another program has it'
      await sleep(this.#env, release.pauseMs)
      return this.#open(holding, address, target)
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
const addressesOf = ({ at, container }: HostPortClaim, interfaces: () => Interfaces): readonly string[] =>
  container === undefined ? localAddresses(interfaces(), at) : at

/**
 * Returns the addresses on which to publish an SCTP port. Node.js has no SCTP sockets, so the port cannot be reserved,
 * and conflicts go undetected.
 */
function sctpAddresses(holding: Holding, interfaces: () => Interfaces): HeldAddresses | undefined {
  const { at } = holding.claim
  if (existsSync('/proc/sys/net/netfilter/nf_conntrack_sctp_timeout_established')) {
    return at.length === 0 ? 'all' : addressesOf(holding.claim, interfaces)
  }
  holding.problems = new Map([['', 'the kernel cannot translate SCTP connections']])
  return undefined
}
