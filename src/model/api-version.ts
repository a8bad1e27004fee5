import { memoize } from '../env/memoize.js'

const parseVersionNumbers = memoize((version: string) => version.split('.').map(Number))

/** Clamps an API version to the range that an engine supports. Returns `max` if `requested` is empty. */
export function clampApiVersion(requested: string, min: string, max: string): string {
  if (requested === '' || compareVersions(requested, max) > 0) return max
  return compareVersions(requested, min) < 0 ? min : requested
}

/** Compares dotted versions number by number: 1.9 < 1.10 < 1.41 < 1.41.5. Negative when `a` is older. */
export function compareVersions(a: string, b: string): number {
  const left = parseVersionNumbers(a)
  const right = parseVersionNumbers(b)
  for (let at = 0; at < Math.max(left.length, right.length); at++) {
    const difference = (left[at] ?? 0) - (right[at] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}

export function isOlderThan(version: string, other: string): boolean {
  return version !== other && compareVersions(version, other) < 0
}
