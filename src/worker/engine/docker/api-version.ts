/** Compares API versions part by part: 1.9 < 1.10. */
export function compareApiVersions(a: string, b: string): number {
  const left = a.split('.').map(Number)
  const right = b.split('.').map(Number)
  for (let index = 0; index < Math.max(left.length, right.length); index++) {
    const difference = (left[index] ?? 0) - (right[index] ?? 0)
    if (difference !== 0) return difference
  }
  return 0
}

/** The version nearest to `desired` that an engine speaks; its newest one for "". */
export function clampApiVersion(desired: string, min: string, max: string): string {
  if (desired === '' || compareApiVersions(desired, max) > 0) return max
  return compareApiVersions(desired, min) < 0 ? min : desired
}
