import { formatTable } from '../../../cli/table.js'
import { timeText } from '../../../cli/times.js'
import { splitIntoChunks } from '../../../env/chunks.js'
import { formatDuration, second } from '../../../model/text/duration.js'
import { formatTime, parseTime } from '../../../model/text/time.js'
import { formatBytes } from '../../../model/text/units.js'
import type { UsageHistory, UsageMark } from '../../../routes/schema/usage.js'

type Steps = readonly (number | null)[]

const bars = '▁▂▃▄▅▆▇█'
const maxBars = 60
/** If several marks fall on one bar, the first of these kinds is drawn. */
const letters = { restart: 'R', leader: 'L', crash: 'C', errors: 'E', problem: 'P', deployment: 'D' } as const

export const cpusText = (nanoCpus: number): string => (nanoCpus / 1e9).toFixed(2)

const findPeak = (steps: Steps) => Math.max(0, ...steps.map(Number))

/** Draws a bar for each value, and a space for a gap. The tallest bar is the peak. */
export function drawBars(values: Steps): string {
  const peak = findPeak(values) || 1
  const draw = (value: number) => bars.charAt(Math.round((value / peak) * (bars.length - 1)))
  return values.map((value) => (value === null ? ' ' : draw(value))).join('')
}

/** Formats the output of `skep usage --since`. */
export function formatHistory(history: UsageHistory): string {
  const { services, marks } = history
  const hasTraffic = history.requests.length > 0
  const serviceTable = formatTable([
    ['SERVICE', 'PEAK CPUS', 'PEAK MEMORY', ...(hasTraffic ? ['REQUESTS', 'ERRORS'] : [])],
    ...services.map(({ serviceName, peakNanoCpus, peakMemoryBytes, requests, errors }) => [
      serviceName,
      cpusText(peakNanoCpus),
      formatBytes(peakMemoryBytes),
      ...(hasTraffic ? [String(requests), String(errors)] : []),
    ]),
  ])
  const markTable = formatTable([
    ['TIME', 'EVENT', 'WHAT HAPPENED'],
    ...marks.map((mark) => [timeText(mark.at), mark.kind, `${mark.text}${describeLength(mark)}`]),
  ])
  return [
    drawCharts(history),
    services.length > 0 ? serviceTable : [],
    marks.length > 0 ? markTable : ['No deployment, crash, restart or problem was recorded.'],
  ]
    .filter((lines) => lines.length > 0)
    .map((lines) => lines.join('\n'))
    .join('\n\n')
}

function describeLength({ count, until, ongoing }: UsageMark): string {
  if (ongoing) return ' (not over)'
  if (until === undefined) return ''
  return ` (${count > 1 ? `${count} times ` : ''}until ${timeText(until)})`
}

function drawCharts(history: UsageHistory): readonly string[] {
  const steps = history.nanoCpus.length
  if (steps === 0) return ['There are no measurements for this time.']
  const stepsPerBar = Math.ceil(steps / maxBars)
  const startMs = parseTime(history.start) ?? 0
  const stepMs = history.stepSeconds * 1000

  function chart(title: string, series: Steps, text: (amount: number) => string): string[][] {
    if (series.every((value) => value === null)) return []
    const peak = findPeak(series)
    const peakAt = peak > 0 ? formatTime(startMs + series.indexOf(peak) * stepMs) : '-'
    const peaks = splitIntoChunks(series, stepsPerBar).map((part) =>
      part.every((value) => value === null) ? null : findPeak(part),
    )
    return [[title, text(peak), peakAt, drawBars(peaks)]]
  }

  const line = Array.from({ length: Math.ceil(steps / stepsPerBar) }, () => ' ')
  for (const [kind, letter] of Object.entries(letters).reverse()) {
    for (const { at } of history.marks.filter((mark) => mark.kind === kind)) {
      const bar = Math.floor(((parseTime(at) ?? 0) - startMs) / (stepsPerBar * stepMs))
      if (bar >= 0) line[Math.min(bar, line.length - 1)] = letter
    }
  }

  const perStep = `/${formatDuration(history.stepSeconds * second)}`
  return formatTable([
    ['', 'PEAK', 'AT', `SINCE ${history.start}`],
    ...chart('CPUs', history.nanoCpus, cpusText),
    ...chart('Memory', history.memoryBytes, formatBytes),
    ...chart('Disk', history.diskBytes, formatBytes),
    ...chart('Requests', history.requests, (count) => `${count}${perStep}`),
    ...chart('Errors', history.errors, (count) => `${count}${perStep}`),
    ...(history.marks.length > 0 ? [['Events', '', '', line.join('')]] : []),
  ])
}
