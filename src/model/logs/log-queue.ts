interface Timed {
  readonly timestampNs: bigint
}

/** Buffers log messages from one source (a log or a node) in time order, until they are merged with other sources. */
export class LogQueue<T extends Timed> {
  #messages: (T | undefined)[] = []
  #at = 0

  /** The oldest message in the queue. */
  get head(): T | undefined {
    return this.#messages[this.#at]
  }

  push(messages: readonly T[]): void {
    // Drop the consumed messages once they fill at least half of the array.
    if (2 * this.#at >= this.#messages.length) {
      this.#messages = this.#messages.slice(this.#at)
      this.#at = 0
    }
    for (const message of messages) this.#messages.push(message)
  }

  /** Removes and yields the messages that are not newer than `untilNs`. */
  *take(untilNs: bigint | undefined): Generator<T, void, undefined> {
    for (let { head } = this; head !== undefined; head = this.head) {
      if (untilNs !== undefined && head.timestampNs > untilNs) return
      this.#messages[this.#at++] = undefined
      yield head
    }
  }
}

/**
 * Finds the queue with the oldest message. The caller can read that queue up to `untilNs` (undefined: to its end) and
 * still keep time order. This merges many logs without comparing all queues for each message.
 * @returns undefined if all queues are empty.
 */
export function findOldest<Q extends { readonly queue: LogQueue<Timed> }>(
  owners: Iterable<Q>,
): { readonly owner: Q; readonly untilNs: bigint | undefined } | undefined {
  let oldest: { readonly owner: Q; readonly atNs: bigint } | undefined
  let untilNs: bigint | undefined
  for (const owner of owners) {
    const atNs = owner.queue.head?.timestampNs
    if (atNs === undefined) continue
    if (oldest === undefined || atNs < oldest.atNs) {
      untilNs = oldest?.atNs
      oldest = { owner, atNs }
    } else if (untilNs === undefined || atNs < untilNs) {
      untilNs = atNs
    }
  }
  return oldest && { owner: oldest.owner, untilNs }
}
