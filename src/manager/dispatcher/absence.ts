import { withDeadline } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { restartGraceMs } from '../../model/nodes/node-absence.js'
import type { Evidence } from '../../model/objects.js'

/** Probes are this far apart because Linux sends each peer only one ICMP error per second. */
export const probeIntervalMs = 1000

/** Resolves with true if the node's host responds and has not rebooted since its skepd last ran. Never rejects. */
export type HostProbe = (signal: AbortSignal) => Promise<boolean>

export interface AbsenceFacts {
  /** Why the node has no session: it has not connected to this leader (`unknown`), or its session ended (`lost`). */
  readonly cause: 'unknown' | 'lost'
  readonly evidence?: Evidence | undefined
  /** The minimum time before the node is marked as down. */
  readonly graceMs: number
  /** How long the node was already disconnected under earlier leaders. */
  readonly elapsedMs?: number
  /** Delay before the node is probed or marked as disconnected, in case it is only switching to another manager. */
  readonly quietMs?: number
}

export interface AbsenceHost {
  readonly probe: HostProbe | undefined
  /** A successful probe moves the deadline to this far in the future, within the deadline's bounds. */
  readonly timeoutMs: number
  /** Called when the node is considered disconnected, and again when its host first responds to a probe. */
  onDisconnected(evidence: Evidence | undefined): void
  onExpired(): void
}

/**
 * Decides how long a node without a session keeps its tasks. Containers survive a restart of skepd, so a lost session
 * does not prove that they are gone. The node is marked as down after `graceMs`, unless there is evidence that its
 * containers still run: skepd has announced its shutdown, or the host responds to probes. Evidence extends the wait up
 * to `restartGraceMs`. See DESIGN.md.
 */
export class Absence {
  readonly cause: AbsenceFacts['cause']
  readonly #env: Env
  readonly #host: AbsenceHost
  /**
   * The earliest and latest monotonic time at which the node can be marked as down. The actual deadline is pushed back
   * within this range as long as there are signs that the node's containers are still running.
   */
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
    // If skepd announced its shutdown, its containers may still be running even if a firewall blocks our probes, so
    // start with the latest deadline. Once the host responds to a probe, the probes determine the deadline.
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
    if (this.cause === 'lost') this.#host.onDisconnected(this.#evidence)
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
    this.#host.onDisconnected(this.#evidence)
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

/** If a timer fires at least this late, we assume that this process was suspended. */
const lateMs = 1000
const resumeGraceMs = 2000

/**
 * Like `Env.after`, for timers that declare a node dead. If the timer fires late because this process was suspended,
 * `fn` is postponed so that queued messages from nodes are read first.
 */
export function verdictTimer(env: Env, delayMs: number, fn: () => void): () => void {
  const dueMs = env.monotonicMs() + delayMs
  let cancel = env.after(delayMs, () => {
    if (env.monotonicMs() - dueMs < lateMs) fn()
    else cancel = env.after(resumeGraceMs, fn)
  })
  return () => cancel()
}
