import { backoffMs } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { errorText } from '../../model/errors.js'
import type { Commit, Store, View } from '../../store/store.js'
import type { Completer } from '../../store/transaction.js'

/**
 * A control loop on the leader: it watches the store, decides what to change, and writes the changes back. Loops are
 * independent of each other. A loop can also implement the `Completer` hooks to fill in fields of new objects. Those
 * hooks run in the order in which the loops were registered.
 */
export interface Loop extends Completer {
  /** The name in log messages, such as `replicated orchestrator`. */
  readonly name: string
  /** Rebuilds the loop's state from the store. Called once. `onCommit` then receives every later commit. */
  start(view: View): void
  /** Notes what the next tick must do because of this commit. Must not write to the store or block. */
  onCommit(commit: Commit): void
  /** Whether a tick would do anything now. Checked after each commit. If absent, every commit causes a tick. */
  readonly hasWork?: boolean
  /**
   * Does all pending work. Called after `start`, after commits and after `wake`; calls never overlap. Must not write to
   * the store once `signal` has aborted.
   */
  tick(signal: AbortSignal): Promise<void>
  /** Cancels the loop's timers. */
  stop(): void
}

/** Creates a loop. The loop calls `wake` to request a `tick`, for example when one of its timers fires. */
export type LoopFactory = (env: Env, store: Store, wake: () => void) => Loop

/** The delay before retrying a failed tick. It doubles with each consecutive failure. */
const tickBackoff = { firstMs: 100, maxMs: 5000 }
/**
 * While commits are rare, a loop ticks immediately. Under load, it ticks at most once per this period, so that it
 * handles many commits in one transaction.
 * Behaviour: the pauses between commits of moby/swarmkit manager/scheduler/scheduler.go.
 */
const tickPeriodMs = 50
/** How many ticks may run back to back before rate limiting starts. A single user change takes a few ticks. */
const ticksAtOnce = 4

/** Runs loops while this member leads. */
export class LoopRunner {
  readonly #runs: readonly LoopRun[]

  constructor(env: Env, store: Store, factories: readonly LoopFactory[]) {
    this.#runs = factories.map((factory) => new LoopRun(env, store, factory))
  }

  start(): void {
    for (const run of this.#runs) run.start()
  }

  /** The status of each loop, for the daemon's state dump. */
  get state(): readonly object[] {
    return this.#runs.map((run) => run.state)
  }

  /** Stops all loops, and resolves when no tick is running. */
  async stop(): Promise<void> {
    await Promise.all(this.#runs.map((run) => run.stop()))
  }
}

class LoopRun {
  readonly #env: Env
  readonly #store: Store
  readonly #loop: Loop
  readonly #abort = new AbortController()
  #unwatch: (() => void) | undefined
  #removeCompleter: (() => void) | undefined
  #cancelTimer: (() => void) | undefined
  #running: Promise<void> | undefined
  #desired = false
  #failures = 0
  /**
   * Rate-limits ticks like a leaky bucket. Each tick pushes this monotonic time forward by `tickPeriodMs`. Once it is
   * too far in the future, the next tick is delayed.
   */
  #spentUntilMs = 0

  constructor(env: Env, store: Store, factory: LoopFactory) {
    this.#env = env
    this.#store = store
    this.#loop = factory(env, store, () => this.#wake())
  }

  get state() {
    const [isRunning, isDesired] = [this.#running !== undefined, this.#desired]
    return { loop: this.#loop.name, isRunning, isDesired, failures: this.#failures }
  }

  start(): void {
    this.#loop.start(this.#store.view)
    this.#unwatch = this.#store.watch((commit) => {
      this.#loop.onCommit(commit)
      if (this.#loop.hasWork !== false) this.#wake()
    })
    this.#removeCompleter = this.#store.addCompleter(this.#loop)
    this.#wake()
  }

  async stop(): Promise<void> {
    this.#unwatch?.()
    this.#removeCompleter?.()
    this.#cancelTimer?.()
    this.#abort.abort()
    this.#loop.stop()
    await this.#running
  }

  /**
   * Schedules a tick, unless one is already scheduled. The existing timer is left alone: resetting it on every commit
   * could postpone the tick forever under load, or cut short the backoff after a failed tick.
   */
  #wake(delayMs = 0): void {
    this.#desired = true
    if (this.#running !== undefined || this.#cancelTimer !== undefined || this.#abort.signal.aborted) return
    const pacedMs = this.#spentUntilMs - this.#env.monotonicMs() - (ticksAtOnce - 1) * tickPeriodMs
    this.#cancelTimer = this.#env.after(Math.max(delayMs, pacedMs, 0), () => {
      this.#cancelTimer = undefined
      this.#running = this.#run()
    })
  }

  async #run(): Promise<void> {
    this.#desired = false
    this.#spentUntilMs = Math.max(this.#spentUntilMs, this.#env.monotonicMs()) + tickPeriodMs
    try {
      await this.#loop.tick(this.#abort.signal)
      this.#failures = 0
    } catch (error) {
      if (!this.#abort.signal.aborted) {
        this.#failures++
        this.#desired = true
        this.#env.log.warn({ loop: this.#loop.name, err: errorText(error) }, 'control loop failed; retrying')
      }
    }
    this.#running = undefined
    if (this.#desired) this.#wake(this.#failures === 0 ? 0 : backoffMs(tickBackoff, this.#failures))
  }
}
