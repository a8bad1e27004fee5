import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { restartGraceMs } from '../../model/node-absence.js'
import type { Evidence } from '../../model/objects.js'
import { verdictTimer } from './verdict-timer.js'

/** Linux sends each peer one ICMP error per second. */
export const probeIntervalMs = 1000

/** Resolves with true if the host shows that it has been up since its skepd last ran. Never rejects. */
export type HostProbe = (signal: AbortSignal) => Promise<boolean>

export interface AbsenceFacts {
  /** `unknown`: the node has had no session with this leader. `lost`: its session ended. */
  readonly cause: 'unknown' | 'lost'
  readonly evidence?: Evidence | undefined
  /** Time that the node has in any case. */
  readonly graceMs: number
  /** How long the node was away under earlier leaders. */
  readonly elapsedMs?: number
  /** The node probably just changes its manager. For this time, it is neither probed nor reported. */
  readonly quietMs?: number
}

export interface AbsenceHost {
  readonly probe: HostProbe | undefined
  /** How long a response to a probe counts. */
  readonly timeoutMs: number
  /** The node is known to be away. Called again when the evidence changes. */
  onAway(evidence: Evidence | undefined): void
  onExpired(): void
}

/** Decides how long one node without a session keeps its tasks. DESIGN.md has the rules. */
export class Absence {
  readonly cause: AbsenceFacts['cause']
  readonly #env: Env
  readonly #host: AbsenceHost
  /** Evidence moves the deadline between these two monotonic times. */
  readonly #earliestMs: number
  readonly #latestMs: number
  #evidence: Evidence | undefined
  #cancelDeadline: () => void = () => undefined
  #cancelProbe: () => void = () => undefined
  #isOver = false

  constructor(env: Env, facts: AbsenceFacts, host: AbsenceHost) {
    const { cause, evidence, graceMs, elapsedMs = 0, quietMs = 0 } = facts
    this.cause = cause
    this.#env = env
    this.#host = host
    this.#evidence = evidence
    this.#earliestMs = env.monotonicMs() + graceMs
    this.#latestMs = env.monotonicMs() + restartGraceMs - elapsedMs
    // A firewall may block probes, so the daemon's word counts until the host has responded once.
    this.#expireAt(evidence === 'daemon-stopped' ? this.#latestMs : this.#earliestMs)
    if (quietMs === 0) this.#begin()
    else this.#cancelProbe = env.after(quietMs, () => this.#begin())
  }

  get evidence(): Evidence | undefined {
    return this.#evidence
  }

  cancel(): void {
    this.#isOver = true
    this.#cancelDeadline()
    this.#cancelProbe()
  }

  #begin(): void {
    if (this.cause === 'lost') this.#host.onAway(this.#evidence)
    if (this.#evidence !== 'engine-stopped') void this.#probe()
  }

  async #probe(): Promise<void> {
    const { probe, timeoutMs } = this.#host
    if (probe === undefined) return
    this.#cancelProbe = this.#env.after(probeIntervalMs, () => void this.#probe())
    const responds = await withDeadline(this.#env, 2 * probeIntervalMs, probe)
    if (!responds || this.#isOver) return
    this.#expireAt(this.#env.monotonicMs() + timeoutMs)
    if (this.#evidence === 'host-responds') return
    this.#evidence = 'host-responds'
    this.#host.onAway(this.#evidence)
  }

  #expireAt(atMs: number): void {
    const deadlineMs = Math.max(this.#earliestMs, Math.min(atMs, this.#latestMs))
    this.#cancelDeadline()
    this.#cancelDeadline = verdictTimer(this.#env, Math.max(0, deadlineMs - this.#env.monotonicMs()), () => {
      this.cancel()
      this.#host.onExpired()
    })
  }
}
