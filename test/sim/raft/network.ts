import { RefusedMessageError } from '../../../src/raft/core/index.js'
import type { MemberId, Message, MessageOf } from '../../../src/raft/index.js'
import { bucketHost } from './bucket.js'
import type { SimulationContext } from './context.js'

/** A network that loses, delays, duplicates and reorders messages, and can be partitioned. */
export class SimulatedNetwork {
  readonly #sim: SimulationContext
  /** Contains `a>b` if messages from `a` to `b` are dropped. */
  readonly #blocked = new Set<string>()

  constructor(sim: SimulationContext) {
    this.#sim = sim
  }

  carry(from: MemberId, to: MemberId, messages: readonly Message[]): void {
    this.#carryOnce(from, to, messages)
    const { hasFaults, chance, world } = this.#sim
    if (hasFaults && chance.perMille(world.duplicatePerMille)) this.#carryOnce(from, to, messages)
  }

  deliverSnapshot(
    to: MemberId,
    message: MessageOf<'snapshot'>,
    pieces: readonly Uint8Array[],
  ): Promise<void> {
    const sim = this.#sim
    return new Promise((resolve, reject) => {
      const lost = this.#isLost(message.from, to)
      sim.clock.after(this.#latencyMs() * 3, () => {
        sim.settling()
        const driver = sim.members.get(to)?.driver
        if (driver === undefined || lost) {
          reject(new Error('connection lost'))
          return
        }
        sim.trace('snapshot', message.from, to, message.snapshot.index)
        sim.oracle.counts.snapshots++
        driver.receiveSnapshot(message, stream(pieces)).then(resolve, reject)
      })
    })
  }

  // ---- Faults

  block(from: MemberId, to: MemberId): void {
    this.#blocked.add(`${from}>${to}`)
  }

  isBlocked(from: MemberId, to: MemberId): boolean {
    return this.#blocked.has(`${from}>${to}`)
  }

  heal(): void {
    this.#blocked.clear()
  }

  /** Cuts `id` off from all members, in both directions. It still reaches the bucket. */
  isolate(id: MemberId): void {
    for (const other of this.#sim.members.keys()) {
      this.block(other, id)
      this.block(id, other)
    }
    this.#sim.trace('isolate', id)
  }

  /** Splits the members into two sides, with a two-way or one-way partition between them. */
  part(): void {
    const { members, chance, bucket } = this.#sim
    this.heal()
    const ids = [...members.keys()]
    // Otherwise, both sides reach the bucket.
    if (bucket !== undefined && chance.perMille(500)) ids.push(bucketHost)
    const side = new Map(ids.map((id) => [id, chance.below(2)]))
    const oneWay = chance.perMille(300)
    for (const a of ids) {
      for (const b of ids) {
        const apart = side.get(a) !== side.get(b)
        if (apart && (!oneWay || side.get(a) === 0)) this.block(a, b)
      }
    }
    this.#sim.trace('partition', [...this.#blocked].join())
  }

  #carryOnce(from: MemberId, to: MemberId, messages: readonly Message[]): void {
    if (this.#isLost(from, to)) return
    const sim = this.#sim
    sim.clock.after(this.#latencyMs(), () => {
      const driver = sim.members.get(to)?.driver
      if (driver === undefined) return
      for (const message of messages) sim.trace('deliver', from, to, message.type, message.term)
      try {
        driver.receive(messages)
      } catch (error) {
        // A deposed leader may reject a new member that it does not know. Any other rejection is a bug.
        const isNew = error instanceof RefusedMessageError && error.message.endsWith(' is no member')
        if (!isNew) sim.fail(error)
      }
    })
  }

  #isLost(from: MemberId, to: MemberId): boolean {
    const { hasFaults, chance, world } = this.#sim
    return this.isBlocked(from, to) || (hasFaults && chance.perMille(world.lossPerMille))
  }

  #latencyMs(): number {
    const { hasFaults, chance, world } = this.#sim
    const slow = hasFaults && chance.perMille(20) ? chance.below(1500) : 0
    return 1 + chance.below(world.delayMs) + slow
  }
}

async function* stream(pieces: readonly Uint8Array[]): AsyncGenerator<Uint8Array> {
  for (const piece of pieces) yield await Promise.resolve(piece)
}
