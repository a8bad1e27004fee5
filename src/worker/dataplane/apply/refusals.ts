import type { Entries, KernelEntry } from './entries.js'
import { firstError, ProgramError } from './programs.js'

/**
 * Applies `entries` in one batch by calling `run`, which invokes an external program such as `bridge`. If the batch
 * fails, each half is retried separately, so that one bad entry does not block the others.
 * @param run must be idempotent.
 * @returns the entries that the program rejected, each with a one-line reason.
 * @throws {ProgramError} if the program is missing or was killed.
 */
export async function refusedOf<T>(
  entries: readonly T[],
  run: (entries: readonly T[]) => Promise<void>,
): Promise<ReadonlyMap<T, string>> {
  if (entries.length === 0) return new Map()
  try {
    await run(entries)
    return new Map()
  } catch (error) {
    if (!(error instanceof ProgramError) || error.exitCode === undefined) throw error
    if (entries.length === 1) return new Map(entries.map((entry) => [entry, firstError(error)]))
    const half = entries.length >> 1
    const first = await refusedOf(entries.slice(0, half), run)
    return new Map([...first, ...(await refusedOf(entries.slice(half), run))])
  }
}

/** Whether a sysctl, an `ip` command or the key of an entry concerns IPv6. */
export const isIpv6Change = (text: string): boolean =>
  /^(net\.ipv6\.|(\w+ (replace|del) )?[\da-f]*:)/.test(text)

const ipv6Part = 'set up IPv6'

/** Collects the optional parts of one namespace that the kernel refuses, so that the rest of its plan takes effect. */
export class Refusals {
  /** The reason for each refused part, by the words that follow "cannot" in its message. */
  readonly #parts = new Map<string, string>()
  /** The reason for each `bridge fdb` command that failed. */
  #peers: ReadonlyMap<string, string> = new Map()

  get messages(): readonly string[] {
    return [
      ...[...this.#peers.values()].map((reason) => `cannot add the way to another node: ${reason}`),
      ...[...this.#parts].map(([part, reason]) => `cannot ${part}: ${reason}`),
    ]
  }

  /**
   * Waits for `work`, and records its failure instead of throwing.
   * @throws {ProgramError} if a program is missing or was killed.
   */
  async tolerate(part: string, work: Promise<void>): Promise<void> {
    for (const reason of (await refusedOf([part], () => work)).values())
      if (!this.#parts.has(part)) this.#parts.set(part, reason)
  }

  tolerateIpv6(work: Promise<void>): Promise<void> {
    return this.tolerate(ipv6Part, work)
  }

  /** Runs the `bridge` commands that add forwarding entries. A refused one affects only its own peer. */
  async addPeers(lines: readonly string[], run: (lines: readonly string[]) => Promise<void>): Promise<void> {
    this.#peers = await refusedOf(lines, run)
  }

  /** Omits the entries of refused parts, so that they are not reported as drift. */
  without(entries: Entries): Entries {
    const omit = (entry: KernelEntry, isRefused: (key: string) => boolean) =>
      new Map([...entry].filter(([key]) => !isRefused(key)))
    const lines = [...this.#peers.keys()]
    const forwarding = omit(entries.forwarding, (key) => lines.some((line) => line.includes(` ${key} `)))
    if (!this.#parts.has(ipv6Part)) return { ...entries, forwarding }
    return {
      ...entries,
      forwarding,
      sysctls: omit(entries.sysctls, isIpv6Change),
      addresses: omit(entries.addresses, isIpv6Change),
      routes: omit(entries.routes, isIpv6Change),
      neighbours: omit(entries.neighbours, isIpv6Change),
      rules6: new Map(),
    }
  }
}
