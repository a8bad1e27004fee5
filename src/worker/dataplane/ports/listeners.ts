import { isDeepStrictEqual } from 'node:util'
import { chunksOf } from '../../../env/chunks.js'
import type { Env } from '../../../env/env.js'
import { ownTurn } from '../../../env/turns.js'
import { errorText } from '../../../model/errors.js'
import { ProgramError } from '../apply/programs.js'
import type { ProxyCandidate } from '../plan/mesh.js'
import type { ListeningSocket } from './listening-sockets.js'

/** Bounds on the interval between checks of a container's listening ports. Older containers are checked less often. */
const minPauseMs = 500
const maxPauseMs = 30_000
/** Number of containers that are checked per event loop turn. */
const batchSize = 8

/** Lists the listening sockets in a container's namespace: see `listeningSockets`. */
type ListSockets = (sandbox: string, withUdp: boolean) => Promise<readonly ListeningSocket[]>

interface Watched {
  readonly endpoint: ProxyCandidate['gatewayEndpoint']
  /** Whether the container has a published UDP port. */
  readonly hasUdp: boolean
  readonly sinceMs: number
  dueMs: number
  /** The ports on which the container listens only on IPv4, such as `tcp/80`. */
  ipv4Only: ReadonlySet<string>
}

/**
 * Finds the published ports on which containers listen only on IPv4. It checks periodically, because a server may open
 * ports at any time.
 */
export class ContainerListeners {
  readonly #env: Env
  readonly #list: ListSockets
  readonly #onChange: () => void
  /** The containers being polled for listening ports, keyed by the device name of their gateway interface. */
  readonly #watched = new Map<string, Watched>()
  #cancelTimer: () => void = () => undefined

  /** @param onChange called when the result of `ipv4Only` has changed. */
  constructor(env: Env, list: ListSockets, onChange: () => void) {
    this.#env = env
    this.#list = list
    this.#onChange = onChange
  }

  /**
   * Marks the cached list of listening ports of this task's container as stale, so that `ipv4Only` reads it again.
   * @returns whether the container has published ports.
   */
  doubt(taskId: string): boolean {
    const found = [...this.#watched.values()].find((one) => one.endpoint.taskId === taskId)
    if (found !== undefined) found.dueMs = -Infinity
    return found !== undefined
  }

  /** Returns each container with the ports on which it listens only on IPv4. First runs any checks that are due. */
  async ipv4Only(containers: readonly ProxyCandidate[]): Promise<readonly ProxyCandidate[]> {
    const devices = new Set(containers.map(({ gatewayEndpoint }) => gatewayEndpoint.device))
    for (const device of this.#watched.keys()) if (!devices.has(device)) this.#watched.delete(device)
    const nowMs = this.#env.monotonicMs()
    for (const { gatewayEndpoint: endpoint, ports } of containers) {
      const hasUdp = ports.some(({ protocol }) => protocol === 'udp')
      const known = this.#watched.get(endpoint.device)
      if (known === undefined)
        this.#watched.set(endpoint.device, {
          endpoint,
          hasUdp,
          sinceMs: nowMs,
          dueMs: nowMs,
          ipv4Only: new Set(),
        })
      else if (hasUdp && !known.hasUdp) this.#watched.set(endpoint.device, { ...known, hasUdp, dueMs: nowMs })
    }
    await this.#checkDue()
    return containers.map(({ gatewayEndpoint, ports }) => {
      const found = this.#watched.get(gatewayEndpoint.device)?.ipv4Only
      return {
        gatewayEndpoint,
        ports: ports.filter(({ protocol, port }) => found?.has(`${protocol}/${port}`)),
      }
    })
  }

  close(): void {
    this.#cancelTimer()
    this.#watched.clear()
  }

  /** Checks the containers that are due, and returns whether any container's ports have changed. */
  async #checkDue(): Promise<boolean> {
    const nowMs = this.#env.monotonicMs()
    const due = [...this.#watched.values()].filter(({ dueMs }) => dueMs <= nowMs)
    for (const watched of due)
      watched.dueMs = nowMs + Math.min(minPauseMs + (nowMs - watched.sinceMs) / 2, maxPauseMs)
    this.#cancelTimer()
    const pauseMs = Math.min(...[...this.#watched.values()].map(({ dueMs }) => dueMs)) - nowMs
    if (this.#watched.size > 0)
      this.#cancelTimer = this.#env.after(Math.max(pauseMs, minPauseMs), () => void this.#checkAlone())
    let isChanged = false
    for (const batch of chunksOf(due, batchSize)) {
      if ((await Promise.all(batch.map((watched) => this.#check(watched)))).includes(true)) isChanged = true
      if (batch.length === batchSize) await ownTurn(this.#env)
    }
    return isChanged
  }

  async #checkAlone(): Promise<void> {
    try {
      if (await this.#checkDue()) this.#onChange()
    } catch (error) {
      this.#env.log.warn({ error: errorText(error) }, "ports: cannot list a container's sockets; retrying")
    }
  }

  async #check(watched: Watched): Promise<boolean> {
    try {
      const sockets = await this.#list(watched.endpoint.sandbox, watched.hasUdp)
      const before = watched.ipv4Only
      watched.ipv4Only = ipv4OnlyPorts(sockets, watched.endpoint.addresses, before)
      return !isDeepStrictEqual(before, watched.ipv4Only)
    } catch (error) {
      // `ss` fails if the engine has not created the namespace yet, or has just removed it.
      if (!(error instanceof ProgramError)) throw error
      this.#env.log.debug({ error: error.message }, "ports: cannot list a container's sockets; retrying")
      return false
    }
  }
}

/**
 * Returns the ports on which a container listens only on IPv4. These need a proxy for IPv6 clients.
 * @param before the previous result. A port stays in the result after the server closes it, so that its proxy survives
 * a restart of the server.
 */
function ipv4OnlyPorts(
  sockets: readonly ListeningSocket[],
  [own4, own6]: readonly string[],
  before: ReadonlySet<string>,
): ReadonlySet<string> {
  const at = (...addresses: readonly (string | undefined)[]) =>
    sockets.filter(({ address }) => addresses.includes(address)).map(({ port }) => port)
  const ipv6 = new Set(at('*', '[::]', `[${own6}]`))
  const ipv4 = at('0.0.0.0', own4, '[::ffff:0.0.0.0]', `[::ffff:${own4}]`)
  return new Set([...before, ...ipv4].filter((port) => !ipv6.has(port)))
}
