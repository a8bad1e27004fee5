import Type from 'typebox'
import type { Env } from '../../../env/env.js'
import { replaceFile, type Files } from '../../../env/io.js'
import { portKeptMinutes, formatPort, type TakenPort } from '../../../model/networks/host-ports.js'
import { Shape } from '../../../model/validation/shape.js'
import { addressesOverlap } from '../addresses.js'
import type { HostPortClaim } from '../plan/published.js'
import { readSavedState } from '../saved-state.js'

/** How often to check whether the processes still listen. */
const checkEveryMs = 30_000

export interface KeptPortsOptions {
  readonly env: Env
  readonly listeners: () => Promise<readonly TakenPort[]>
  readonly files: Pick<Files, 'read' | 'write' | 'rename' | 'syncDirectory'>
  /** The file for the records. It survives a reboot, because skepd may then start before the host's processes. */
  readonly path: string
}

interface Kept {
  /** The addresses at which host processes listened on the port. Empty if only a container has the port. */
  readonly addresses: readonly string[]
  /** The service's number of forced updates at that time. The record is ignored once that number changes. */
  readonly forcedUpdates: number
}

const keptShape = new Shape(
  Type.Array(
    Type.Tuple([
      Type.String(),
      Type.Object({ addresses: Type.Array(Type.String()), forcedUpdates: Type.Number() }),
    ]),
  ),
)

/**
 * Remembers the published ports that a host process was already using, so that Skep does not grab one while that
 * process restarts. For example, if a service publishes port 80 and the host's nginx has it, Skep takes the port only
 * after it has been free for `portKeptMinutes`, or after a forced update of the service.
 *
 * A port that a container has is not protected, because the service usually replaces that container.
 */
export class KeptPorts {
  readonly #options: KeptPortsOptions
  /** By `formatPort`. */
  readonly #kept: Map<string, Kept>
  /** When a kept port was first found free, in monotonic time. */
  readonly #freeSinceMs = new WeakMap<Kept, number>()
  #nextLookMs = -Infinity
  #saved: string

  constructor(options: KeptPortsOptions) {
    this.#options = options
    const { env, files, path } = options
    this.#kept = new Map(readSavedState(env, path, keptShape, () => files.read(path)))
    this.#saved = JSON.stringify([...this.#kept])
  }

  /** Whether Skep must not bind the port at this address. */
  has(claim: HostPortClaim, address: string): boolean {
    return this.#findRecord(claim)?.addresses.some((kept) => addressesOverlap(kept, address)) === true
  }

  /**
   * Records which host processes listen on the ports that Skep could not reserve, and forgets all other ports.
   * @throws if the listeners cannot be listed, or the file cannot be written.
   */
  async update(refused: readonly HostPortClaim[]): Promise<void> {
    const { env, listeners, files, path } = this.#options
    const ports = new Set(refused.map(formatPort))
    for (const port of this.#kept.keys()) if (!ports.has(port)) this.#kept.delete(port)
    const nowMs = env.monotonicMs()
    if (refused.some((claim) => nowMs >= this.#nextLookMs || this.#findRecord(claim) === undefined)) {
      const owners = (await listeners()).filter(({ isContainer }) => !isContainer)
      this.#nextLookMs = nowMs + checkEveryMs
      for (const claim of refused) this.#note(claim, owners, nowMs)
    }
    const text = JSON.stringify([...this.#kept])
    if (text === this.#saved) return
    await replaceFile(files, path, text, 0o600)
    this.#saved = text
  }

  #note(claim: HostPortClaim, owners: readonly TakenPort[], nowMs: number): void {
    const port = formatPort(claim)
    const addresses = owners.filter((listener) => formatPort(listener) === port).map(({ address }) => address)
    const known = this.#findRecord(claim)
    if (known !== undefined && addresses.length === 0) {
      const sinceMs = this.#freeSinceMs.get(known) ?? nowMs
      this.#freeSinceMs.set(known, sinceMs)
      if (nowMs - sinceMs < portKeptMinutes * 60_000) return
    }
    this.#kept.set(port, { addresses, forcedUpdates: claim.forcedUpdates ?? 0 })
  }

  #findRecord(claim: HostPortClaim): Kept | undefined {
    const kept = this.#kept.get(formatPort(claim))
    return !claim.isHostMode && kept?.forcedUpdates === (claim.forcedUpdates ?? 0) ? kept : undefined
  }
}
