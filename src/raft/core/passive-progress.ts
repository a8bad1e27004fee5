import { Progress, type FlowLimits } from './progress.js'

/**
 * How many election timeouts a passive witness may be silent before the leader steps down. A distant bucket can need
 * longer than one for a reply. The wait is safe, because each write and each read still needs the witness's reply.
 */
const silentTimeouts = 6

/** The leader's view of a passive witness. It differs from other followers in that its messages are slow and cost money. */
export class PassiveProgress extends Progress {
  readonly #heartbeatTicks: number
  #sentIndex = 0

  constructor(limits: FlowLimits) {
    super(1, { ...limits, timeoutTicks: silentTimeouts * limits.timeoutTicks })
    this.#heartbeatTicks = limits.timeoutTicks
  }

  override takeHeard(): boolean {
    return this.isActive
  }

  /** The witness starts no elections, so it needs a heartbeat only to confirm a read, or that the leader still leads. */
  needsHeartbeat(readSequence: number): boolean {
    return this.readSequence < readSequence || this.silentTicks >= this.#heartbeatTicks
  }

  /** Whether to send the position `index` now: it is new, or a heartbeat's reply suggests that it was lost. */
  takePosition(index: number): boolean {
    if (index <= this.match || (index <= this.#sentIndex && !this.poke)) return false
    this.#sentIndex = index
    this.poke = false
    return true
  }
}
