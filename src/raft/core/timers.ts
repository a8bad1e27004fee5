/** When the leader is known to be down, followers spread their elections over this many ticks to avoid a split vote. */
const expireSoonTicks = 5
/**
 * The number of elections in quick succession that is still normal, because votes can split. Each further one doubles
 * the election timeout, up to `maxDoublings` times.
 */
const usualTerms = 3
const maxDoublings = 3
/** The backoff decays: after this many election timeouts without a new term, the count of recent terms drops by one. */
const backoffDecayTimeouts = 10

/** A member's election timer, heartbeat timer and leader lease, counted in ticks. */
export class Timers {
  readonly #electionTicks: number
  readonly #heartbeatTicks: number
  readonly #randomInt: (bound: number) => number
  #electionElapsed = 0
  #heartbeatElapsed = 0
  #baseTimeout = 0
  #extraTicks = 0
  #recentTerms = 0
  #calmElapsed = 0

  /** @param randomInt returns a uniform random integer in [0, bound). */
  constructor(electionTicks: number, heartbeatTicks: number, randomInt: (bound: number) => number) {
    this.#electionTicks = electionTicks
    this.#heartbeatTicks = heartbeatTicks
    this.#randomInt = randomInt
    this.reset()
  }

  tick(): void {
    this.#electionElapsed++
    this.#heartbeatElapsed++
    if (++this.#calmElapsed < backoffDecayTimeouts * this.#electionTicks * this.#backoff) return
    this.#calmElapsed = 0
    this.#recentTerms = Math.max(0, this.#recentTerms - 1)
  }

  /**
   * Records a new term, which may extend the election timeout. With PreVote, a term begins only if a majority responds.
   * This many terms in quick succession mean that the members are up, but too slow for the timeout.
   */
  noteTerm(): void {
    this.#calmElapsed = 0
    this.#recentTerms = Math.min(this.#recentTerms + 1, usualTerms + maxDoublings)
  }

  /** The factor by which recent terms extend the election timeout and the lease. */
  get #backoff(): number {
    return 2 ** Math.max(0, this.#recentTerms - usualTerms)
  }

  get #electionTimeout(): number {
    return this.#baseTimeout * this.#backoff + this.#extraTicks
  }

  /** Restarts all timers with a new random election timeout. Called when the role or the term changes. */
  reset(): void {
    this.#electionElapsed = 0
    this.#heartbeatElapsed = 0
    this.#extraTicks = 0
    this.#baseTimeout = this.#electionTicks + this.#randomInt(this.#electionTicks)
  }

  /** Gives the current election this many timeouts more. */
  prolongElection(timeouts: number): void {
    this.#extraTicks = timeouts * this.#electionTicks
  }

  /** Restarts the election timer: after a leader's message, after granting a vote, or at a leader's quorum check. */
  renewLease(): void {
    this.#electionElapsed = 0
  }

  /** Makes the election timer expire within a few random ticks. Called when the leader is known to be down. */
  expireSoon(): void {
    const dueTick = this.#electionTimeout - this.#randomInt(expireSoonTicks)
    this.#electionElapsed = Math.max(this.#electionElapsed, dueTick)
  }

  /** Whether less than the minimum election timeout has passed since the lease was renewed. */
  get isLeaseFresh(): boolean {
    return this.#electionElapsed < this.#electionTicks * this.#backoff
  }

  /** The ticks since the election timer was restarted. */
  get electionElapsed(): number {
    return this.#electionElapsed
  }

  get isElectionDue(): boolean {
    return this.#electionElapsed >= this.#electionTimeout
  }

  /** Whether a heartbeat is due. If so, restarts the heartbeat timer. */
  takeHeartbeat(): boolean {
    if (this.#heartbeatElapsed < this.#heartbeatTicks) return false
    this.#heartbeatElapsed = 0
    return true
  }
}
