import { Budget, type BudgetLimits } from './budget.js'
import type { Env } from './env.js'

/** One client's share of the event loop. */
interface TimeShare {
  /**
   * Runs `fn` in the client's next turn. The client is charged for it, and for all callbacks that follow without I/O.
   */
  readonly defer: (fn: () => void) => void
  /** Charges an estimate in ms, for work that runs outside the client's turns. */
  readonly spend: (ms: number) => void
}

interface Account {
  readonly budget: Budget
  readonly waiting: (() => void)[]
}

/**
 * Divides the time of the event loop fairly among untrusted clients. A turn runs one waiting callback of one client.
 * Each iteration of the event loop runs at most one turn, so that the daemon's other work can run between any two
 * turns. The client that has used the least time goes first.
 */
export class TimeShares {
  readonly #env: Env
  readonly #limits: BudgetLimits
  readonly #all: Budget
  /** The clients that wait, or whose budget has yet to refill. The last one to have had a turn comes last. */
  readonly #accounts = new Map<string, Account>()
  #isScheduled = false
  #cancelTimer: (() => void) | undefined

  /** @param limits the milliseconds that all clients together may use. */
  constructor(env: Env, limits: BudgetLimits) {
    this.#env = env
    this.#limits = limits
    this.#all = new Budget(env, limits)
  }

  of(client: string): TimeShare {
    const defer = (fn: () => void) => {
      this.#getAccount(client).waiting.push(fn)
      this.#schedule()
    }
    return {
      defer,
      spend: (ms) => this.#spend(client, ms),
    }
  }

  #getAccount(client: string): Account {
    const account = this.#accounts.get(client) ?? { budget: new Budget(this.#env, this.#limits), waiting: [] }
    this.#accounts.set(client, account)
    return account
  }

  #spend(client: string, ms: number): void {
    this.#getAccount(client).budget.spend(ms)
    this.#all.spend(ms)
  }

  #schedule(): void {
    if (this.#isScheduled) return
    this.#isScheduled = true
    this.#cancelTimer?.()
    let served: string | undefined
    let startMs = 0
    this.#env.defer(() => {
      startMs = this.#env.monotonicMs()
      served = this.#next()
      if (served === undefined) return
      const account = this.#getAccount(served)
      this.#accounts.delete(served)
      this.#accounts.set(served, account)
      account.waiting.shift()?.()
    })
    // This second callback measures the turn. Between two deferred functions, Node.js runs all promise and `nextTick`
    // callbacks and nothing else, so the time in between belongs to the client.
    this.#env.defer(() => {
      this.#isScheduled = false
      if (served === undefined) return
      this.#spend(served, this.#env.monotonicMs() - startMs)
      this.#schedule()
    })
  }

  /** Returns the client whose turn it is. If that client must wait, sets a timer instead. */
  #next(): string | undefined {
    let next: { readonly client: string; readonly spent: number; readonly budget: Budget } | undefined
    for (const [client, { budget, waiting }] of this.#accounts) {
      const { spent } = budget
      if (waiting.length > 0 && spent < (next?.spent ?? Infinity)) next = { client, spent, budget }
      else if (waiting.length === 0 && spent === 0) this.#accounts.delete(client)
    }
    if (next === undefined) return undefined
    const waitMs = Math.max(next.budget.waitMs, this.#all.waitMs)
    if (waitMs === 0) return next.client
    this.#cancelTimer = this.#env.after(waitMs, () => this.#schedule())
    return undefined
  }
}
