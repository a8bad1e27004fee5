// Helpers for time series that have no timestamps: evenly spaced values, with the newest last.

/** Adds up series of measurements. They may differ in length, so they are aligned at their last, newest value. */
export function addSeries(parts: readonly (readonly number[])[]): readonly number[] {
  const length = Math.max(0, ...parts.map((part) => part.length))
  return Array.from({ length }, (_, step) =>
    parts.reduce((total, part) => total + (part.at(step - length) ?? 0), 0),
  )
}

/** Cuts a series into runs of `size` values. Only the first, oldest run may be shorter. */
export function splitIntoRuns<T>(series: readonly T[], size: number): readonly (readonly T[])[] {
  const runs = []
  for (let end = series.length; end > 0; end -= size) runs.unshift(series.slice(Math.max(0, end - size), end))
  return runs
}

export const totalOfSeries = (series: readonly number[]): number =>
  series.reduce((sum, value) => sum + value, 0)
