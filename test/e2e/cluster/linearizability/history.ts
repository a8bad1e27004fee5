/** A register as a manager shows it. A register is a config whose labels hold a counter that each update increments. */
export interface Shown {
  readonly version: number
  readonly count: number
}

/** The lowest version and count that a later response may show. */
type Floor = Shown

/**
 * An object that clients increment by compare-and-swap. Each version therefore has one count, and once a client has
 * seen a count, no client may see a lower one.
 */
class Register {
  readonly id: string
  readonly #report: (text: string) => void
  readonly #counts = new Map<number, number>()
  /** The base versions of acknowledged updates. */
  readonly #left = new Set<number>()
  #floor: Floor = { version: 0, count: 0 }
  #open = 0

  constructor(id: string, report: (text: string) => void) {
    this.id = id
    this.#report = report
  }

  /** The lowest state that a read may return. Get it before the read is sent. */
  get floor(): Floor {
    return this.#floor
  }

  read(where: string, floor: Floor, shown: Shown): void {
    const text = `${where}: register ${this.id} shows ${shown.count} in version ${shown.version}`
    if (shown.version < floor.version || shown.count < floor.count) {
      this.#report(`${text}, after ${floor.count} in version ${floor.version} was known`)
    }
    const known = this.#counts.get(shown.version)
    if (known !== undefined && known !== shown.count) this.#report(`${text}, and somewhere else ${known}`)
    this.#counts.set(shown.version, shown.count)
    this.#raise(shown)
  }

  acknowledged(where: string, before: Shown): void {
    if (this.#left.has(before.version)) {
      this.#report(`${where}: register ${this.id} was updated twice from version ${before.version}`)
    }
    this.#left.add(before.version)
    this.#raise({ version: before.version + 1, count: before.count + 1 })
  }

  /** Records an update whose call failed, so that its outcome is unknown. */
  outcomeUnknown(): void {
    this.#open++
  }

  /**
   * Checks that the count includes every acknowledged update once, plus at most the unknown ones. No call may be in
   * flight.
   */
  settle(where: string, shown: Shown): void {
    this.read(where, this.#floor, shown)
    const least = this.#left.size
    if (shown.count < least || shown.count > least + this.#open) {
      const updates = `${least} updates were acknowledged and ${this.#open} are open`
      this.#report(`${where}: register ${this.id} shows ${shown.count}, but ${updates}`)
    }
  }

  #raise({ version, count }: Shown): void {
    this.#floor = {
      version: Math.max(this.#floor.version, version),
      count: Math.max(this.#floor.count, count),
    }
  }
}

export type { Register }

/** A call for a config that clients compete for. `porcupine/main.go` reads it as JSON. */
export interface RecordedCall {
  readonly config: string
  readonly kind: 'read' | 'create' | 'update' | 'remove'
  /** The label that the call wrote or read. No two writes have the same one, so it identifies a version. */
  readonly value: string | undefined
  /** The value of the version that an update expects. */
  readonly from?: string | undefined
  readonly outcome: 'ok' | 'not-found' | 'conflict' | 'out-of-sequence' | 'unknown'
  readonly startMs: number
  readonly endMs: number
}

/**
 * Records what a cluster's clients did and saw, and reports violations of linearizability. All clients run in one
 * process, so the order of calls is their order in time.
 */
export class History {
  readonly violations: string[] = []
  /** This class does not judge these calls. Porcupine does (`linearizability.soak.test.ts`). */
  readonly calls: RecordedCall[] = []
  /** The number of refused calls, by error text. */
  readonly refusals = new Map<string, number>()
  readonly #created: string[] = []
  readonly #registers = new Map<string, Register>()
  readonly #versions = new Map<string, number>()

  get registers(): readonly Register[] {
    return [...this.#registers.values()]
  }

  addRegister(id: string): void {
    this.#registers.set(id, new Register(id, (text) => this.report(text)))
  }

  report(text: string): void {
    this.violations.push(text)
  }

  refused(text: string): void {
    this.refusals.set(text, (this.refusals.get(text) ?? 0) + 1)
  }

  created(name: string): void {
    this.#created.push(name)
  }

  /** The number of acknowledged creations. Get it before a read is sent. */
  get createdCount(): number {
    return this.#created.length
  }

  createdAt(index: number): string | undefined {
    return this.#created[index]
  }

  /** Checks a full list of configs that was requested when `createdCount` creations were acknowledged. */
  listed(
    where: string,
    createdCount: number,
    objects: readonly { id: string; name: string; version: number }[],
  ): void {
    const names = new Set(objects.map(({ name }) => name))
    for (const name of this.#created.slice(0, createdCount)) {
      if (!names.has(name)) this.report(`${where}: ${name} was acknowledged and is not there`)
    }
    for (const { id, name, version } of objects) {
      const known = this.#versions.get(id) ?? 0
      if (version < known) this.report(`${where}: ${name} went back from version ${known} to ${version}`)
      this.#versions.set(id, Math.max(version, known))
    }
  }
}
