// The checker. It knows only what writers acknowledged and what their data holds, and nothing of Skep's records.
import assert from 'node:assert/strict'

export interface Entry {
  /** One more than the last number that the writer found in its data. */
  readonly n: number
  /** Random for each start of a container. */
  readonly writer: string
}

interface Acknowledged extends Entry {
  readonly host: number
}

/** What an event has left of a ledger's data. */
interface Loss {
  /** The last entry that survived, or 0. */
  readonly kept: number
  /** The writers until then. Their last lines may still arrive. */
  readonly writers: ReadonlySet<string>
}

/** Parses lines of the form `N WRITER`. */
export function parseEntries(text: string): Entry[] {
  return [...text.matchAll(/^(\d+) (\w+)$/gm)].map(([, n, writer = '']) => ({ n: Number(n), writer }))
}

/** The acknowledged entries of one service. Only the check of a failover depends on the order in which they arrive. */
export class Ledger {
  readonly name: string
  #entries: Acknowledged[] = []
  readonly #ignored = new Set<string>()
  #loss: Loss | undefined
  /** The last entry that the coming failover must keep. */
  #keptByFailover: number | undefined
  /** The writers on the hosts that failovers have left, and an entry that one of them has written afterwards. */
  readonly #fenced = new Set<string>()
  #lateEntry: Acknowledged | undefined

  constructor(name: string) {
    this.name = name
  }

  /** The entry with the highest number. Its host has the data. */
  get last(): Acknowledged | undefined {
    return this.#entries.at(-1)
  }

  /** Undefined unless the data is lost, and the user has not accepted that yet. */
  get loss(): Loss | undefined {
    return this.#loss
  }

  acknowledge(entry: Acknowledged): void {
    if (this.#ignored.has(entry.writer)) return
    if (this.#fenced.has(entry.writer)) this.#lateEntry = entry
    if (entry.n > (this.#keptByFailover ?? Infinity) && entry.host !== this.last?.host) {
      for (const { writer } of this.#entries) this.#fenced.add(writer)
      this.#entries = this.#entries.filter(({ n }) => n < entry.n)
      this.#keptByFailover = undefined
    }
    this.#entries.splice(this.#entries.findLastIndex(({ n }) => n <= entry.n) + 1, 0, entry)
  }

  /** Notes that an event has destroyed the entries after `kept`. No new writer may start until `acceptLoss`. */
  lose(kept: number): void {
    this.#loss = { kept, writers: new Set(this.#entries.map(({ writer }) => writer)) }
  }

  /** Lets one writer on another host continue anywhere after `kept`. From then on, no earlier writer may write. */
  expectFailover(kept: number): void {
    this.#keptByFailover = kept
  }

  acceptLoss(): void {
    this.check()
    const { kept, writers } = this.#loss ?? assert.fail(`${this.name} has lost nothing`)
    this.#entries = this.#entries.filter(({ n }) => n <= kept)
    for (const writer of writers) this.#ignored.add(writer)
    this.#loss = undefined
  }

  /** @throws if a writer started on other data than the newest, or if two wrote at once. */
  check(): void {
    if (this.#lateEntry)
      assert.fail(`${this.name} has two writers after a failover: ${describe(this.#lateEntry)}`)
    const ended = new Set<string>()
    for (const [at, entry] of this.#entries.entries()) {
      if (this.#loss?.writers.has(entry.writer) === false)
        assert.fail(`${this.name} started silently on lost data: ${describe(entry)}`)
      const previous = this.#entries[at - 1]
      if (previous === undefined) continue
      if (previous.n === entry.n)
        assert.fail(`${this.name} started on the wrong data: ${describe(previous)}, and ${describe(entry)}`)
      if (ended.has(entry.writer))
        assert.fail(`${this.name} has two writers: ${describe(previous)}, and ${describe(entry)}`)
      if (previous.writer !== entry.writer) ended.add(previous.writer)
    }
  }

  /** @throws unless `read` returns entries without a gap, which include all that were acknowledged before the call. */
  async compare(read: () => Promise<readonly Entry[]>): Promise<void> {
    const expected = [...this.#entries]
    const stored = await read()
    const gap = stored.findIndex(({ n }, at) => n !== at + 1)
    if (gap >= 0) assert.fail(`${this.name} has entry ${stored[gap]?.n} in place ${gap + 1}`)
    const missing = expected.find(({ n, writer }) => stored[n - 1]?.writer !== writer)
    if (missing !== undefined) assert.fail(`${this.name} lacks ${describe(missing)}`)
  }
}

const describe = ({ n, writer, host }: Acknowledged) => `entry ${n} of ${writer} on host ${host}`
