import type { Env } from '../../env/env.js'
import { ProgramError, type Programs } from '../apply/programs.js'
import type { ProxyCandidate } from '../plan/mesh.js'

/** The pause between two checks of a container grows with its age, within these limits. */
const minPauseMs = 500
const maxPauseMs = 30_000

interface Watched {
  readonly taskId: string | undefined
  readonly sinceMs: number
  dueMs: number
  /** `tcp/80` */
  ipv4Only: ReadonlySet<string>
}

/** Finds the published ports on which containers listen only for IPv4. A server may open its ports at any time. */
export class ContainerListeners {
  readonly #env: Env
  readonly #programs: Programs
  readonly #onDue: () => void
  /** By the device of the gateway endpoint. */
  readonly #watched = new Map<string, Watched>()
  #cancelTimer: () => void = () => undefined

  /** @param onDue asks for a call of `ipv4Only`. */
  constructor(env: Env, programs: Programs, onDue: () => void) {
    this.#env = env
    this.#programs = programs
    this.#onDue = onDue
  }

  /** Makes the next call of `ipv4Only` check this task's container. @returns whether it has published ports. */
  doubt(taskId: string): boolean {
    const found = [...this.#watched.values()].find((one) => one.taskId === taskId)
    if (found !== undefined) found.dueMs = -Infinity
    return found !== undefined
  }

  /** The containers, each with only those of its ports. Checks the containers that are due. */
  async ipv4Only(containers: readonly ProxyCandidate[]): Promise<readonly ProxyCandidate[]> {
    const devices = new Set(containers.map(({ leg }) => leg.device))
    for (const device of this.#watched.keys()) if (!devices.has(device)) this.#watched.delete(device)
    const found = await Promise.all(containers.map((container) => this.#check(container)))
    this.#cancelTimer()
    const pauseMs =
      Math.min(...[...this.#watched.values()].map(({ dueMs }) => dueMs)) - this.#env.monotonicMs()
    if (found.length > 0) this.#cancelTimer = this.#env.after(Math.max(pauseMs, minPauseMs), this.#onDue)
    return found
  }

  close(): void {
    this.#cancelTimer()
  }

  async #check({ leg, ports }: ProxyCandidate): Promise<ProxyCandidate> {
    const nowMs = this.#env.monotonicMs()
    const watched = this.#watched.get(leg.device) ?? {
      taskId: leg.taskId,
      sinceMs: nowMs,
      dueMs: nowMs,
      ipv4Only: new Set(),
    }
    this.#watched.set(leg.device, watched)
    if (watched.dueMs <= nowMs) {
      watched.dueMs = nowMs + Math.min(minPauseMs + (nowMs - watched.sinceMs) / 2, maxPauseMs)
      try {
        const listed = await this.#programs.run('nsenter', [`--net=${leg.sandbox}`, 'ss', '-Hlntu'])
        watched.ipv4Only = ipv4OnlyPorts(listed, leg.addresses, watched.ipv4Only)
      } catch (error) {
        // The engine has not made the namespace yet, or has just removed it.
        if (!(error instanceof ProgramError)) throw error
        this.#env.log.debug({ error: error.message }, "ports: cannot list a container's sockets; retrying")
      }
    }
    return { leg, ports: ports.filter(({ protocol, port }) => watched.ipv4Only.has(`${protocol}/${port}`)) }
  }
}

/**
 * @param listed the output of `ss -Hlntu`.
 * @param before a port stays in the set while its server restarts.
 */
function ipv4OnlyPorts(
  listed: string,
  [own4, own6]: readonly string[],
  before: ReadonlySet<string>,
): ReadonlySet<string> {
  const sockets = [...listed.matchAll(/^(tcp|udp) +\S+ +\d+ +\d+ +([^\s%]+)\S*:(\d+) /gm)]
  const at = (...addresses: readonly (string | undefined)[]) =>
    sockets
      .filter(([, , address]) => addresses.includes(address))
      .map(([, protocol, , port]) => `${protocol}/${port}`)
  const ipv6 = new Set(at('*', '[::]', `[${own6}]`))
  const ipv4 = at('0.0.0.0', own4, '[::ffff:0.0.0.0]', `[::ffff:${own4}]`)
  return new Set([...before, ...ipv4].filter((port) => !ipv6.has(port)))
}
