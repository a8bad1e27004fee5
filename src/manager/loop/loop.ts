// The framework for the leader's control loops, which work like Kubernetes controllers. Each commit adds keys, usually
// object IDs, to a loop's work queues. The loop then reconciles the queued objects in one pass, called a tick.
import { isDeepStrictEqual } from 'node:util'
import { backoffMs, type Backoff } from '../../env/backoff.js'
import type { Env } from '../../env/env.js'
import { ErrorBoundary, recoveryMs, type FailureSink, type KeyFailure } from '../../env/error-boundary.js'
import { WorkQueue } from '../../env/work-queue.js'
import { getCluster } from '../../model/cluster/cluster-of.js'
import { SwarmError } from '../../model/errors.js'
import { LoopErrors } from '../../model/problems/loop-errors.js'
import type { TableName, Tables } from '../../model/objects.js'
import type { Change, Store, Tx } from '../../store/store.js'
import type { Completer } from '../../store/transaction.js'
import { ChangeDelivery, withErrorBoundary } from './hooks.js'
import { findSubject } from './subject.js'
import { isLeadershipError, Work } from './work.js'

/**
 * A control loop on the leader: it watches the store, decides what to change, and writes the changes back. Loops are
 * independent of each other. A loop can also implement the `Completer` hooks to fill in fields of new objects. Those
 * hooks run in the order in which the loops were registered.
 */
export interface Loop extends Completer {
  /** The name in log messages, such as `replicated orchestrator`. */
  readonly name: string
  /** Adds the keys that a committed change concerns to the loop's queues. Must not write to the store or block. */
  onChange(change: Change): void
  /**
   * Takes the ready keys and handles them. Called at the start, and whenever one of the loop's queues has a ready key.
   * Calls never overlap, and a failed tick is repeated. Must not write to the store once `work.signal` has aborted.
   *
   * Handle each object through a method of `work` that takes a queue, or through that queue's `errors.tryKey`. An error
   * then delays only that object, instead of failing the whole tick.
   */
  tick(work: Work): Promise<void> | void
}

export interface LoopContext {
  readonly env: Env
  readonly store: Store
  /** Creates a work queue. A ready key in it causes a tick. The queue stops when this manager loses leadership. */
  readonly newQueue: (backoff?: Backoff) => WorkQueue
  /** Calls `read` for each object. If that throws, `onChange` later gets the object as a new one. */
  readonly readEach: <K extends TableName>(
    table: K,
    objects: readonly Tables[K][],
    read: (object: Tables[K]) => void,
  ) => void
}

/** Creates a loop, which reads its first keys from `store.view`. `onChange` then receives every later change. */
export type LoopFactory = (context: LoopContext) => Loop

/** The only key of a loop that looks at the whole cluster in each tick. */
export const wholeCluster = 'cluster'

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

/** The only key of the queue in `recordErrors`. */
const recordErrorsKey = 'write'

/** Runs the control loops while this manager is the leader. */
export class LoopRunner {
  readonly #env: Env
  readonly #store: Store
  readonly #factories: readonly LoopFactory[]
  #runs: readonly LoopRun[] = []
  #recorder: ReturnType<typeof recordErrors> | undefined

  constructor(env: Env, store: Store, factories: readonly LoopFactory[]) {
    this.#env = env
    this.#store = store
    this.#factories = factories
  }

  /**
   * Starts all loops.
   * @returns the error collector, to which the leader's other components report their errors too.
   */
  start(): LoopErrors {
    this.#recorder = recordErrors(this.#env, this.#store)
    const { errors } = this.#recorder
    this.#runs = this.#factories.map((factory) => new LoopRun(this.#env, this.#store, errors, factory))
    return errors
  }

  /** The status of each loop, for the daemon's state dump. */
  get state(): readonly object[] {
    return this.#runs.map((run) => run.state)
  }

  /** Stops all loops, and resolves when no tick is running. */
  async stop(): Promise<void> {
    this.#recorder?.stop()
    await Promise.all(this.#runs.map((run) => run.stop()))
  }
}

/** Runs one loop: delivers commits to it, schedules its ticks, and retries a failed tick with a backoff. */
class LoopRun {
  readonly #env: Env
  readonly #store: Store
  readonly #loop: Loop
  readonly #queues: WorkQueue[] = []
  readonly #sink: FailureSink
  readonly #changes: ChangeDelivery
  readonly #hookErrors: ErrorBoundary
  /** Counts consecutive tick failures that cannot be attributed to one object. */
  readonly #tickFailure = { key: wholeCluster, error: undefined as unknown, count: 0 }
  readonly #abort = new AbortController()
  readonly #unwatch: () => void
  readonly #removeCompleter: () => void
  #cancelTimer: (() => void) | undefined
  #running: Promise<void> | undefined
  /**
   * Rate-limits ticks like a leaky bucket. Each tick pushes this monotonic time forward by `tickPeriodMs`. Once it is
   * too far in the future, the next tick is delayed.
   */
  #spentUntilMs = 0

  constructor(env: Env, store: Store, errors: LoopErrors, factory: LoopFactory) {
    this.#env = env
    this.#store = store
    // The loop's error sink needs the loop's name, which is known only after `factory` returns. Errors that the factory
    // reports before that are buffered in `early`.
    const early = new Set<KeyFailure>()
    let named: FailureSink = early
    const sink: FailureSink = {
      add: (failure) => named.add(failure),
      delete: (failure) => named.delete(failure),
    }
    this.#sink = sink
    this.#changes = new ChangeDelivery(env, sink, (change) => this.#loop.onChange(change))
    this.#hookErrors = new ErrorBoundary(env, { sink, retry: () => this.#wake() })
    const newQueue = (backoff?: Backoff) => {
      const queue = new WorkQueue(env, () => this.#wake(), backoff, {
        sink,
        isExpected: (error) => error instanceof SwarmError,
      })
      this.#queues.push(queue)
      return queue
    }
    this.#loop = factory({ env, store, newQueue, readEach: (...args) => this.#changes.readEach(...args) })
    named = errors.createSink(this.#loop.name)
    for (const failure of early) named.add(failure)
    this.#unwatch = store.watch(({ changes }) => {
      for (const change of changes) this.#changes.deliver(change)
    })
    this.#removeCompleter = store.addCompleter(withErrorBoundary(this.#loop, this.#hookErrors))
    this.#wake()
  }

  get state() {
    const readyKeys = this.#queues.reduce((sum, { size }) => sum + size, 0)
    return {
      loop: this.#loop.name,
      isRunning: this.#running !== undefined,
      readyKeys,
      failures: this.#tickFailure.count,
    }
  }

  async stop(): Promise<void> {
    this.#unwatch()
    this.#removeCompleter()
    this.#cancelTimer?.()
    this.#abort.abort()
    for (const part of [...this.#queues, this.#changes, this.#hookErrors]) part.stop()
    await this.#running
  }

  /**
   * Schedules a tick, unless one is already scheduled. The existing timer is left alone: resetting it on every commit
   * could postpone the tick forever under load, or cut short the backoff after a failed tick.
   */
  #wake(delayMs = 0): void {
    if (this.#running !== undefined || this.#cancelTimer !== undefined || this.#abort.signal.aborted) return
    const pacedMs = this.#spentUntilMs - this.#env.monotonicMs() - (ticksAtOnce - 1) * tickPeriodMs
    this.#cancelTimer = this.#env.after(Math.max(delayMs, pacedMs, 0), () => {
      this.#running = this.#tick().then(() => {
        this.#running = undefined
        if (this.#tickFailure.count > 0) this.#wake(backoffMs(tickBackoff, this.#tickFailure.count))
        else if (this.#queues.some(({ size }) => size > 0)) this.#wake()
      })
      this.#cancelTimer = undefined
    })
  }

  async #tick(): Promise<void> {
    this.#spentUntilMs = Math.max(this.#spentUntilMs, this.#env.monotonicMs()) + tickPeriodMs
    const work = new Work(this.#store, this.#abort.signal)
    try {
      await this.#loop.tick(work)
      await work.end()
      this.#tickFailure.count = 0
      this.#sink.delete(this.#tickFailure)
    } catch (error) {
      if (work.signal.aborted) return
      this.#tickFailure.count++
      this.#tickFailure.error = error
      if (!isLeadershipError(error)) this.#sink.add(this.#tickFailure)
      this.#env.log.warn({ loop: this.#loop.name, err: error }, 'control loop failed; retrying')
    }
  }
}

/** Keeps the errors of the leader's loops in the cluster object, so that every manager's status has them. */
function recordErrors(env: Env, store: Store): { readonly errors: LoopErrors; stop(): void } {
  const { view } = store
  const queue: WorkQueue = new WorkQueue(env, () => queue.runEach(() => store.update(record)))
  // A timer starts the write, because an error may come from within a transaction.
  const errors = new LoopErrors(
    env.log,
    (key) => findSubject(view, key)?.id ?? key,
    () => {
      if (!queue.isWaiting(recordErrorsKey)) queue.addAfter(recordErrorsKey, 0)
    },
  )

  function record(tx: Tx): void {
    const cluster = getCluster(tx)
    const loopErrors = errors.list
    if (cluster !== undefined && !isDeepStrictEqual(cluster.loopErrors, loopErrors))
      tx.update('clusters', cluster.id, { loopErrors })
  }

  // Keep the previous leader's errors until this leader has had time to run into them too.
  if (getCluster(view)?.loopErrors !== undefined) queue.addAfter(recordErrorsKey, recoveryMs)
  // When a user changes or removes a service, end its backoff in all loops, so that the change takes effect at once.
  const unwatch = store.watch(({ changes }) => {
    for (const { table, id, before, after } of changes)
      if (table === 'services' && before !== undefined && before.spec !== after?.spec) errors.reset(id)
  })
  return {
    errors,
    stop() {
      unwatch()
      queue.stop()
    },
  }
}
