import type { Service, TableName, Tables } from '../model/objects.js'
import type { TaskSpec } from '../model/spec/index.js'

/** One object of the store with its table. */
export type StoredObject = { [K in TableName]: { readonly table: K; readonly object: Tables[K] } }[TableName]

/**
 * Deduplicates loaded specs, so that a service and its tasks share one object again. This saves memory, and lets
 * callers compare specs by identity. Call `learn` for the services first.
 */
export class SpecSharing {
  readonly #specs = new Map<string, TaskSpec>()

  learn({ spec, previousSpec }: Service): void {
    for (const template of [spec.TaskTemplate, previousSpec?.TaskTemplate])
      if (template !== undefined) this.share(template)
  }

  /** Returns the first spec seen that is equal to `spec`. */
  share(spec: TaskSpec): TaskSpec {
    const key = JSON.stringify(spec)
    const known = this.#specs.get(key)
    if (known === undefined) this.#specs.set(key, spec)
    return known ?? spec
  }
}
