import { deleteFrom, getOrInsert } from '../../env/maps.js'

interface Entry {
  /** ID of the network or service that the object waits for. Undefined if it waits for something else, such as a port. */
  readonly causeId: string | undefined
  readonly reason: string
}

/** Objects whose allocation failed, with the reason, indexed by the network or service that they wait for. */
export class WaitingList {
  readonly #entries = new Map<string, Entry>()
  readonly #byCause = new Map<string, Set<string>>()

  get size(): number {
    return this.#entries.size
  }

  add(id: string, reason: string, causeId: string | undefined): void {
    this.delete(id)
    this.#entries.set(id, { causeId, reason })
    if (causeId !== undefined) getOrInsert(this.#byCause, causeId, () => new Set()).add(id)
  }

  getReason(id: string): string | undefined {
    return this.#entries.get(id)?.reason
  }

  delete(id: string): void {
    const causeId = this.#entries.get(id)?.causeId
    this.#entries.delete(id)
    if (causeId !== undefined) deleteFrom(this.#byCause, causeId, id)
  }

  /** Removes the IDs of up to `limit` objects that are waiting for `causeId` and returns them, oldest first. */
  take(causeId: string, limit: number): readonly string[] {
    const ids: string[] = []
    for (const id of this.#byCause.get(causeId) ?? []) {
      if (ids.length >= limit) break
      ids.push(id)
    }
    for (const id of ids) this.delete(id)
    return ids
  }

  takeAll(): readonly string[] {
    const ids = [...this.#entries.keys()]
    for (const id of ids) this.delete(id)
    return ids
  }
}
