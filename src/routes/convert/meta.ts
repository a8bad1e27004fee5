import type { Meta } from '../../model/objects.js'
import { formatTime } from '../../model/text/time.js'

/** Converts a counter to Docker's `Version` object, which is empty for 0. */
export function versionObject(index: number): { readonly Index?: number } {
  return index === 0 ? {} : { Index: index }
}

/** Returns the fields that the JSON of every cluster object starts with. */
export function toMetaFields({ id, version, createdAtMs, updatedAtMs }: Meta) {
  return {
    ID: id,
    Version: { Index: version },
    CreatedAt: formatTime(createdAtMs),
    UpdatedAt: formatTime(updatedAtMs),
  }
}

/** Leaves out the fields that Go's `omitempty` would omit. */
export function omitEmpty<T extends object>(fields: T): Partial<T> {
  const kept: Partial<T> = {}
  for (const name in fields) {
    const value = fields[name]
    if (value && (typeof value !== 'object' || Object.keys(value).length > 0)) kept[name] = value
  }
  return kept
}

/** Strips the braces from an encoded JSON object, so that its fields can be spliced into another object. */
export function stripBraces(json: string): string {
  return json.slice(1, -1)
}
