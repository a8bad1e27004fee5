const nameWidth = 50

/** One figure of skepd, with the same figure of each dockerd that was measured. */
export interface Row {
  readonly name: string
  readonly unit: string
  /** If absent, more is better. */
  readonly lessIsBetter?: true
  /** skepd's goal: an absolute figure, or a multiple of the first dockerd's figure. */
  readonly goal?: { readonly figure: number } | { readonly timesDockerd: number }
  readonly skepd: number
  /** The figure of each dockerd, keyed by the daemon's name. */
  readonly dockerd?: Readonly<Record<string, number>>
}

/** A row for a figure that should stay below its goal. */
export function below(goal: number, name: string, unit: string, skepd: number): Row {
  return { name, unit, lessIsBetter: true, goal: { figure: goal }, skepd }
}

/** A row for a figure that should be above its goal. */
export function above(goal: number, name: string, unit: string, skepd: number): Row {
  return { name, unit, goal: { figure: goal }, skepd }
}

/**
 * Returns a quantile, such as the median for `share` 0.5.
 * @param sorted values in ascending order.
 */
export function quantile(sorted: readonly number[], share: number): number {
  return sorted[Math.floor((sorted.length - 1) * share)] ?? NaN
}

/** A row with its ratios to the goal and to dockerd. A higher ratio is always better for skepd. */
export interface Result {
  readonly name: string
  readonly unit: string
  readonly skepd: number
  readonly goal: number | undefined
  /** The ratio to the goal. The goal is met at 1 or more. */
  readonly timesGoal: number | undefined
  readonly dockerd: Readonly<Record<string, { readonly figure: number; readonly times: number }>>
}

export function resultOf({ name, unit, lessIsBetter, goal, skepd, dockerd = {} }: Row): Result {
  const times = (other: number) => (lessIsBetter ? ratio(other, skepd) : ratio(skepd, other))
  const compared = Object.entries(dockerd).map(([daemon, figure]) => [
    daemon,
    { figure, times: times(figure) },
  ])
  const [first] = Object.values(dockerd)
  const desired =
    goal === undefined || 'figure' in goal ? goal?.figure : first && goalBeside(first, goal, lessIsBetter)
  return {
    name,
    unit,
    skepd,
    goal: desired,
    timesGoal: desired === undefined ? undefined : times(desired),
    dockerd: Object.fromEntries(compared),
  }
}

function goalBeside(
  figure: number,
  { timesDockerd }: { readonly timesDockerd: number },
  less?: true,
): number {
  return less ? figure / timesDockerd : figure * timesDockerd
}

/** Divides, but treats 0 / 0 as 1, so that a figure of 0 meets a goal of 0. */
function ratio(part: number, whole: number): number {
  return part === whole ? 1 : part / whole
}

export function header(): string {
  return line('', ['unit', 'skepd', 'goal', 'of goal', 'dockerd', 'ratio'])
}

export function formatRow(row: Row): string {
  const { name, unit, skepd, goal, timesGoal, dockerd } = resultOf(row)
  const compared = Object.values(dockerd).flatMap(({ figure, times }) => [
    digits(figure),
    `${digits(times)}×`,
  ])
  const reached = timesGoal === undefined ? '' : `${digits(timesGoal)}×`
  return line(name, [unit, digits(skepd), goal === undefined ? '' : digits(goal), reached, ...compared])
}

function digits(figure: number): string {
  return figure.toFixed(figure < 100 && !Number.isInteger(figure) ? 1 : 0)
}

function line(name: string, cells: readonly string[]): string {
  return `${name.padEnd(nameWidth)}${cells.map((cell) => cell.padStart(11)).join('')}`.trimEnd()
}

export const median = (figures: readonly number[]): number =>
  quantile(
    [...figures].sort((a, b) => a - b),
    0.5,
  )

/** Returns a text such as `12 (9 to 15)`. Equal figures have no range. */
export function medianWithRange(figures: readonly number[], format: (figure: number) => string): string {
  const [least, most] = [Math.min(...figures), Math.max(...figures)]
  return format(median(figures)) + (least < most ? ` (${format(least)} to ${format(most)})` : '')
}
