// Helpers for building specs that omit unset and empty fields, as Docker's CLI does.

/** Returns the object without its undefined fields. */
export function omitUndefined<T extends object>(fields: { readonly [K in keyof T]: T[K] | undefined }): T {
  return Object.fromEntries(Object.entries(fields).filter(([, value]) => value !== undefined)) as T
}

/** Returns undefined for an empty array or object, and otherwise the value. */
export function undefinedIfEmpty<T extends object>(value: T | undefined): T | undefined {
  return value === undefined || Object.keys(value).length === 0 ? undefined : value
}
