/**
 * Looks up a key that comes from outside, such as a label's name. `record[key]` would also find what every object
 * inherits, such as `constructor`. To write such keys, use `Object.fromEntries`: an assignment loses `__proto__`.
 */
export function ownValue<T>(
  record: Readonly<Record<string, T>> | null | undefined,
  key: string,
): T | undefined {
  return record && Object.hasOwn(record, key) ? record[key] : undefined
}

/** Returns a record with the same keys, and the values that `change` returns. */
export function mapValues<T, U>(
  record: Readonly<Record<string, T>>,
  change: (value: T, key: string) => U,
): Record<string, U> {
  return Object.fromEntries(Object.entries(record).map(([key, value]) => [key, change(value, key)]))
}
