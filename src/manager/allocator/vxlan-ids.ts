import { vxlanIdsOption, type Network } from '../../model/objects.js'
import { firstVxlanId, lastVxlanId } from '../../model/reserved-ranges.js'
import { NumberSpace } from './number-space.js'

/** The VXLAN ids of all networks: those that users chose, else one out of Skep's own range. */
export class VxlanIds {
  readonly #space = new NumberSpace(firstVxlanId, lastVxlanId)

  /** Takes what a network already has. @returns the ids. */
  restore({ driverState }: Network): readonly number[] {
    const ids = idsIn(driverState?.options)
    for (const id of ids) this.#space.take(id)
    return ids
  }

  /** @returns the ids for a network, or the one that is not to be had; nothing is taken then. */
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
