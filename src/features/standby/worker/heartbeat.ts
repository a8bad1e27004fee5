// Judges one container's heartbeats. This file does no I/O.
import { fieldGroup } from '../../../model/field-group.js'
import type { DatabaseReport } from '../calls.js'
import type { Observation } from './observation.js'

/** A heartbeat proves something for this long. That covers several, so that one slow write raises no alarm. */
export const heartbeatLifeMs = 8000
const maxBeats = 64

interface Beat {
  readonly position: bigint
  /** When this position first showed, in monotonic time. */
  readonly atMs: number
}

type Verdict = Pick<DatabaseReport, 'isAlone' | 'heartbeat' | 'isStarved'>

export class Heartbeats {
  #server: DatabaseReport['server'] | undefined
  /** The newest comes last. */
  #beats: readonly Beat[] = []
  #replayedAtMs = -Infinity
  /** The last heartbeat at the time when the primary missed the standby. */
  #missedAt: bigint | string | undefined
  #isAlone = false

  note({ report, pulse, log }: Observation, nowMs: number): void {
    if (report.server !== this.#server) this.#reset(report.server)
    if (log === undefined) return
    const { written, replayed = 0n } = log
    if (written !== undefined && written !== this.#beats.at(-1)?.position)
      this.#beats = [...this.#beats.slice(1 - maxBeats), { position: written, atMs: nowMs }]
    const newestReplayed = this.#beats.findLast(({ position }) => position <= replayed)
    this.#replayedAtMs = newestReplayed?.atMs ?? this.#replayedAtMs

    // A container from before the heartbeat shows its life only by its answers.
    const signOfLife = report.settings === undefined ? pulse : written
    this.#missedAt = report.isStreaming ? undefined : (this.#missedAt ?? signOfLife)
    this.#isAlone = !report.isStreaming && signOfLife !== undefined && signOfLife !== this.#missedAt
  }

  judge(nowMs: number): Verdict {
    const isRecent = (atMs = -Infinity) => nowMs - atMs < heartbeatLifeMs
    const newest = this.#beats.at(-1)
    if (this.#server === 'standby') return newest && !isRecent(newest.atMs) ? { isStarved: true } : {}
    if (this.#server !== 'primary') return {}
    const written = isRecent(newest?.atMs) ? 'written' : undefined
    const heartbeat: Verdict['heartbeat'] = isRecent(this.#replayedAtMs) ? 'replayed' : written
    return { isAlone: this.#isAlone, ...fieldGroup({ heartbeat }) }
  }

  #reset(server: DatabaseReport['server']): void {
    this.#server = server
    this.#beats = []
    this.#replayedAtMs = -Infinity
    this.#missedAt = undefined
    this.#isAlone = false
  }
}
