import { readFileSync, renameSync, writeFileSync } from 'node:fs'
import { setTimeout as wait } from 'node:timers/promises'

/** Between two real times, the clock's offset from the real time changes evenly. Afterwards it stays. All in ms. */
export interface Shift {
  readonly fromMs: number
  readonly toMs: number
  readonly fromOffsetMs: number
  readonly toOffsetMs: number
}

export const clockVariable = 'SKEP_TEST_CLOCK'

export function applyShift({ fromMs, toMs, fromOffsetMs, toOffsetMs }: Shift, realMs: number): number {
  const done = realMs >= toMs ? 1 : Math.max(0, (realMs - fromMs) / (toMs - fromMs))
  return Math.round(realMs + fromOffsetMs + done * (toOffsetMs - fromOffsetMs))
}

/** A node samples a few times a minute, and bridges half an hour between two samples. */
const speed = 90

/** The wall clock of some daemons. It begins in the past, and can run fast. Their timers keep the real pace. */
export class ShiftedClock {
  readonly #path: string
  readonly #shifts: Shift[] = []

  /** @param path a file that the daemons can read. */
  constructor(path: string, behindMs: number) {
    this.#path = path
    this.#set({ fromMs: 0, toMs: 0, fromOffsetMs: -behindMs, toOffsetMs: -behindMs })
  }

  /** Wraps the command line of a Node.js program, so that it gets this clock. */
  wrap(node: string, ...args: string[]): [command: string, ...args: string[]] {
    const preload = new URL('shifted-clock-preload.js', import.meta.url).href
    return ['env', `${clockVariable}=${this.#path}`, node, '--import', preload, ...args]
  }

  /** Returns what this clock showed at a real time. */
  read(realMs = Date.now()): number {
    const shift = this.#shifts.findLast(({ fromMs }) => fromMs <= realMs)
    return shift === undefined ? realMs : applyShift(shift, realMs)
  }

  /** Runs fast until it shows `targetMs`. Without that, it catches up with the real time. */
  async runTo(targetMs?: number): Promise<void> {
    const fromMs = Date.now()
    const fromOffsetMs = this.read(fromMs) - fromMs
    const toMs = fromMs + ((targetMs ?? fromMs) - this.read(fromMs)) / speed
    this.#set({ fromMs, toMs, fromOffsetMs, toOffsetMs: targetMs === undefined ? 0 : targetMs - toMs })
    await wait(toMs - fromMs)
  }

  /** Moves the times in a log file of Docker to this clock, because the engines cannot use it. Call it only once. */
  shiftLog(path: string): void {
    const shifted = readFileSync(path, 'latin1').replaceAll(
      /(?<="time":")[\d-]{10}T[\d:]{8}\.\d{3}/g,
      (time) => new Date(this.read(Date.parse(`${time}Z`))).toISOString().slice(0, -1),
    )
    // The length stays the same, so the engine can append meanwhile.
    writeFileSync(path, shifted, { encoding: 'latin1', flag: 'r+' })
  }

  #set(shift: Shift): void {
    this.#shifts.push(shift)
    writeFileSync(`${this.#path}.new`, JSON.stringify(shift))
    renameSync(`${this.#path}.new`, this.#path)
  }
}
