export interface Point {
  readonly x: number
  readonly y: number
}

/**
 * Returns how much the trend line rises from the first point to the last. Its slope is the median of all pairwise
 * slopes (Theil–Sen), which ignores outliers.
 * @param points ordered by `x`.
 */
export function growthOf(points: readonly Point[]): number {
  const slopes = points
    .flatMap((a, at) => points.slice(at + 1).map((b) => (b.y - a.y) / (b.x - a.x)))
    .sort((a, b) => a - b)
  return (slopes[slopes.length >> 1] ?? 0) * ((points.at(-1)?.x ?? 0) - (points[0]?.x ?? 0))
}
