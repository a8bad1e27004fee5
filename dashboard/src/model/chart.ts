/** The space above the highest line, as a share of its height. */
const headroom = 1.08

/** In each graph, x counts steps from the left. y is a percent of the height. */
export const scaleY = (amount: number, top: number): string =>
  (100 * (1 - amount / (headroom * top))).toFixed(1)

/** Returns the SVG paths of a graph's line, and of the area below it. Both have a gap wherever a value is null. */
export function traceValues(values: readonly (number | null)[], top: number): { line: string; area: string } {
  let [line, area, run] = ['', '', '']
  for (const [at, value] of values.entries()) {
    if (value === null) continue
    const y = scaleY(value, top)
    if (run === '') {
      run = `${at},${y}`
      area += `M${at},100L`
    }
    run += ` ${at + 0.5},${y}`
    if ((values[at + 1] ?? null) !== null) continue
    line += `M${run} ${at + 1},${y}`
    area += `${run} ${at + 1},${y}V100Z`
    run = ''
  }
  return { line, area }
}
