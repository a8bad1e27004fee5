import { getOrInsert } from '../env/maps.js'
import type { Service, TableName, Tables } from '../model/objects.js'
import { listStoredSpecs } from '../model/services/releases.js'
import type { TaskSpec } from '../model/spec/index.js'

/** An object from the store, paired with the name of its table. */
export type StoredObject = { [K in TableName]: { readonly table: K; readonly object: Tables[K] } }[TableName]

/**
 * Deduplicates task specs as they are loaded from storage, so that a service and its tasks point to the same spec
 * object. This saves memory, and lets callers compare specs with `===`. Pass each service to `learn` before loading its
 * tasks.
 */
export class SpecSharing {
  readonly #specs = new Map<string, TaskSpec>()

  learn(service: Service): void {
    for (const { TaskTemplate } of listStoredSpecs(service))
      if (TaskTemplate !== undefined) this.share(TaskTemplate)
  }

  /** Returns the shared instance of `spec`: an equal spec that was seen earlier, or else `spec` itself. */
  share(spec: TaskSpec): TaskSpec {
    return getOrInsert(this.#specs, JSON.stringify(spec), () => spec)
  }
}
