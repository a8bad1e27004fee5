import { vxlanIdsOption, type Network } from '../../model/objects.js'
import { firstVxlanId, lastVxlanId } from '../../model/reserved-ranges.js'
import { NumberSpace } from './number-space.js'

/** Allocates the VXLAN IDs of networks. A network gets the IDs that its user chose, or one from Skep's own range. */
export class VxlanIds {
  readonly #space = new NumberSpace(firstVxlanId, lastVxlanId)

  /** Reserves and returns the VXLAN IDs that the store records for a network. */
  restore({ driverState }: Network): readonly number[] {
    const ids = idsIn(driverState?.options)
    for (const id of ids) this.#space.take(id)
    return ids
  }

  /**
   * Allocates all of a network's VXLAN IDs, or none. On failure, `missing` is the requested ID that was unavailable, or
   * undefined if there was no free ID to assign automatically.
   */
  take({ spec }: Network): readonly number[] | { readonly missing: number | undefined } {
    const chosen = idsIn(spec.Options)
    if (chosen.length === 0) {
      const id = this.#space.next()
      return id === undefined ? { missing: undefined } : [id]
    }
    for (const [at, id] of chosen.entries()) {
      if (this.#space.take(id)) continue
      this.free(chosen.slice(0, at))
      return { missing: id }
    }
    return chosen
  }

  free(ids: readonly number[]): void {
    for (const id of ids) this.#space.free(id)
  }
}

function idsIn(options: Readonly<Record<string, string>> | undefined): readonly number[] {
  const given = options?.[vxlanIdsOption]
  if (!given) return []
  return given
    .split(',')
    .map(Number)
    .filter((id) => Number.isInteger(id))
}
