import type { Meta } from '../../model/objects.js'
import { formatTime } from '../../model/time.js'

/** Converts a counter to Docker's `Version` object, which is empty for 0. */
export function versionObject(index: number): { readonly Index?: number } {
  return index === 0 ? {} : { Index: index }
}

/** Returns the fields that the JSON of every cluster object starts with. */
export function head({ id, version, createdAtMs, updatedAtMs }: Meta) {
  return {
    ID: id,
    Version: { Index: version },
    CreatedAt: formatTime(createdAtMs),
    UpdatedAt: formatTime(updatedAtMs),
  }
}

/** Returns `{ [name]: value }`, or `{}` if Go's `omitempty` would omit the value. */
export function unlessEmpty<N extends string, T>(name: N, value: T | undefined): { readonly [K in N]?: T } {
  const isEmpty =
    value === undefined ||
    value === null ||
    value === '' ||
    value === 0 ||
    value === false ||
    (typeof value === 'object' && Object.keys(value).length === 0)
  return (isEmpty ? {} : { [name]: value }) as { readonly [K in N]?: T }
}

/** Strips the braces from an encoded JSON object, so that its fields can be spliced into another object. */
export function withoutBraces(json: string): string {
  return json.slice(1, -1)
}
