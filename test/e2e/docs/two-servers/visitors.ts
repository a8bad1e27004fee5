import { eventually } from '../../../lib/eventually.js'
import type { TutorialLab } from '../../../lib/labs/tutorial-lab.js'

const intervalMs = 500
const timeoutSeconds = '5'

/** A request that the site has answered with the ID of a new row. */
export interface Visit {
  readonly id: number
  readonly sentAtMs: number
  readonly answeredAtMs: number
}

/** Visits the guide's site at a steady rate, each time on a new connection. */
export class Visitors {
  readonly visits: Visit[] = []
  readonly #startedAtMs = Date.now()
  readonly #pending = new Set<Promise<void>>()
  readonly #timer: NodeJS.Timeout

  /** @param address replaces the one in the site's DNS record. */
  constructor({ laptop, pebble }: TutorialLab, address = '') {
    const flags = ['-fsS', '-m', timeoutSeconds, '--cacert', pebble.rootFile, '--connect-to', `::${address}:`]
    const visit = async () => {
      const sentAtMs = Date.now()
      const text = await laptop.exec('curl', ...flags, 'https://hello.test').catch(() => '')
      const [, id] = /^Hello, visitor (\d+)/.exec(text) ?? []
      if (id !== undefined) this.visits.push({ id: Number(id), sentAtMs, answeredAtMs: Date.now() })
    }
    this.#timer = setInterval(() => {
      const request = visit().finally(() => this.#pending.delete(request))
      this.#pending.add(request)
    }, intervalMs).unref()
  }

  /** Waits until the site has answered ten more requests that were sent from now on. */
  async untilServed(): Promise<void> {
    const sinceMs = Date.now()
    await eventually('the site', () => this.visits.filter(({ sentAtMs }) => sentAtMs > sinceMs).length >= 10)
  }

  async stop(): Promise<void> {
    clearInterval(this.#timer)
    await Promise.all(this.#pending)
  }

  /** Returns the longest time without an answer, in seconds, of those that end after `sinceMs`. */
  longestGap(sinceMs: number): number {
    let previousMs = this.#startedAtMs
    let longestMs = 0
    for (const { answeredAtMs } of this.visits) {
      if (answeredAtMs > sinceMs) longestMs = Math.max(longestMs, answeredAtMs - previousMs)
      previousMs = answeredAtMs
    }
    return Math.round(longestMs / 1000)
  }

  /** Lists the answered visits that have no row. A restored database uses their IDs again, so the time must match too. */
  listLost(rows: ReadonlyMap<number, number>): readonly Visit[] {
    return this.visits.filter(({ id, sentAtMs, answeredAtMs }) => {
      const atMs = Math.floor(rows.get(id) ?? 0)
      return atMs < sentAtMs || atMs > answeredAtMs
    })
  }
}
