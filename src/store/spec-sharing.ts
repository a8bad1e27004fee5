import { getOrInsert } from '../env/maps.js'
import type { Service, TableName, Tables } from '../model/objects.js'
import { listStoredSpecs } from '../model/services/releases.js'

/** An object from the store, paired with the name of its table. */
export type StoredObject = { [K in TableName]: { readonly table: K; readonly object: Tables[K] } }[TableName]

/**
 * Deduplicates task specs as they are loaded from storage, so that a service and its tasks point to the same spec
 * object. This saves memory, and lets callers compare specs with `===`. Pass each service to `learn` before loading its
 * tasks.
 */
export class SpecSharing {
  readonly #specs = new Map<string, object>()

  learn(service: Service): void {
    for (const { TaskTemplate } of listStoredSpecs(service))
      if (TaskTemplate !== undefined) this.share(TaskTemplate)
  }

  /**
   * Returns the shared instance of a spec, or of another part that tasks have in common: an equal one that was seen
   * earlier, or else `part` itself.
   */
  share<Part extends object>(part: Part): Part {
    return getOrInsert(this.#specs, JSON.stringify(part), () => part) as Part
  }
}
