import { DatabaseThread } from '../../../src/env/db/database-thread.js'
import type { Env } from '../../../src/env/env.js'
import type { Files, IoEnv } from '../../../src/env/io.js'
import { silentLog, type Logger } from '../../../src/env/log.js'
import { systemFiles } from '../../../src/env/system-files.js'
import { systemNetwork } from '../../../src/env/system-io.js'
import type { Web } from '../../../src/env/web.js'

/** mulberry32: small, fast, and the same on every machine. */
export function seededRandom(seed: number): () => number {
  let state = seed >>> 0
  return () => {
    state = (state + 0x6d2b79f5) >>> 0
    let t = state
    t = Math.imul(t ^ (t >>> 15), t | 1)
    t ^= t + Math.imul(t ^ (t >>> 7), t | 61)
    return ((t ^ (t >>> 14)) >>> 0) / 4294967296
  }
}

interface Timer {
  readonly dueMs: number
  readonly order: number
  readonly fn: () => void
}

/** An `Env` whose time moves only by `advance`, and whose randomness comes from a seed. Its I/O is real. */
export class SimulatedEnv implements IoEnv {
  readonly log: Logger
  readonly defer = setImmediate
  readonly network = systemNetwork
  readonly files = systemFiles
  #monotonicMs = 0
  #order = 0
  #startMs: number
  readonly #timers = new Set<Timer>()
  readonly #random: () => number

  constructor(seed = 1, options: { startMs?: number; log?: Logger } = {}) {
    this.#random = seededRandom(seed)
    this.#startMs = options.startMs ?? Date.UTC(2026, 0, 1)
    this.log = options.log ?? silentLog
  }

  nowMs(): number {
    return this.#startMs + this.#monotonicMs
  }

  monotonicMs(): number {
    return this.#monotonicMs
  }

  after(delayMs: number, fn: () => void): () => void {
    const timer = { dueMs: this.#monotonicMs + Math.max(0, delayMs), order: this.#order++, fn }
    this.#timers.add(timer)
    return () => this.#timers.delete(timer)
  }

  randomInt(bound: number): number {
    return Math.floor(this.#random() * bound)
  }

  randomBytes(length: number): Buffer {
    return Buffer.from(Array.from({ length }, () => this.randomInt(256)))
  }

  readonly web: Web = {
    resolveAddresses: () => Promise.resolve([]),
    connect: () => Promise.reject(new Error('connection refused')),
    request: () => Promise.reject(new Error('this test has no web')),
  }

  openDatabase(path: string, schema: readonly string[]): Promise<DatabaseThread> {
    return DatabaseThread.open(path, { schema, log: this.log })
  }

  crash(error: Error): void {
    throw error
  }

  measure(): void {
    // Nothing to do, because only metrics use this.
  }

  /** Returns an environment with this clock and other files. */
  withFiles(files: Files): Env & { readonly files: Files } {
    return {
      nowMs: () => this.nowMs(),
      monotonicMs: () => this.monotonicMs(),
      after: (delayMs, fn) => this.after(delayMs, fn),
      randomInt: (bound) => this.randomInt(bound),
      randomBytes: (length) => this.randomBytes(length),
      measure: () => this.measure(),
      defer: this.defer,
      log: this.log,
      files,
    }
  }

  /** When the next timer is due, or undefined. */
  nextDueMs(): number | undefined {
    return this.#next()?.dueMs
  }

  /**
   * Advances time by `ms`, one due timer at a time. Each timer sees its due time as the current time. Timers with the
   * same due time run in the order of their creation.
   */
  advance(ms: number): void {
    const untilMs = this.#monotonicMs + ms
    for (let next = this.#next(); next !== undefined && next.dueMs <= untilMs; next = this.#next()) {
      this.#timers.delete(next)
      this.#monotonicMs = Math.max(this.#monotonicMs, next.dueMs)
      next.fn()
    }
    this.#monotonicMs = untilMs
  }

  /** Steps the wall clock, without changing the monotonic clock. */
  stepClock(ms: number): void {
    this.#startMs += ms
  }

  /** Simulates a process pause of `ms`. Timers that were due during it fire late. */
  jump(ms: number): void {
    this.#monotonicMs += ms
  }

  /** Like `advance`, but lets promises settle after each timer. */
  async advanceAsync(ms: number): Promise<void> {
    const untilMs = this.#monotonicMs + ms
    await settle()
    for (let next = this.#next(); next !== undefined && next.dueMs <= untilMs; next = this.#next()) {
      this.#timers.delete(next)
      this.#monotonicMs = Math.max(this.#monotonicMs, next.dueMs)
      next.fn()
      await settle()
    }
    this.#monotonicMs = untilMs
  }

  #next(): Timer | undefined {
    let best: Timer | undefined
    for (const timer of this.#timers) {
      if (
        best === undefined ||
        timer.dueMs < best.dueMs ||
        (timer.dueMs === best.dueMs && timer.order < best.order)
      ) {
        best = timer
      }
    }
    return best
  }
}

/** The offset of a machine's wall clock from the true time. */
export interface WallClock {
  aheadMs: number
}

/** Returns `env` with a wall clock that has its own offset, as on another machine. */
export function withWallClock(env: Env, clock: WallClock): Env {
  return {
    nowMs: () => env.nowMs() + clock.aheadMs,
    monotonicMs: () => env.monotonicMs(),
    after: (delayMs, fn) => env.after(delayMs, fn),
    defer: env.defer,
    randomInt: (bound) => env.randomInt(bound),
    randomBytes: (length) => env.randomBytes(length),
    log: env.log,
    measure: () => undefined,
  }
}

/** Waits until all pending promise callbacks have run. It does not wait for I/O. */
export function settle(): Promise<void> {
  return new Promise((resolve) => setImmediate(resolve))
}
