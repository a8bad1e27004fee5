import { useState } from 'preact/hooks'
import { usage, type Resources, type ResourceUsage } from '../api/usage.js'
import { bytes, cpus } from '../model/format.js'

const hourSeconds = 3600
/** The space above the highest line, as a share of its height. */
const headroom = 1.08

interface ChartsProps {
  /** The current values of the node or service that the page has selected. */
  readonly of: Resources | undefined
  readonly limitName: string
}

/** Shows the last hour of CPUs and memory. */
export function Charts({ of, limitName }: ChartsProps) {
  const { nanoCpus = [], memoryBytes = [], stepSeconds = 1 } = usage.value.data?.history ?? {}
  const shared = { stepSeconds, limitName }
  return (
    <section aria-labelledby="usage">
      <h2 id="usage">Usage</h2>
      <div class="charts">
        <Chart title="CPUs" values={nanoCpus} now={of?.nanoCpus} text={cpus} {...shared} />
        <Chart title="Memory" values={memoryBytes} now={of?.memoryBytes} text={bytes} {...shared} />
      </div>
      <UsageWarnings />
    </section>
  )
}

const shownWarnings = 3

/** Says why values are missing. */
export function UsageWarnings() {
  const { data, error } = usage.value
  const reasons = data?.warnings ?? (error === undefined ? [] : [error])
  if (reasons.length === 0) return null
  return (
    <p class="quiet">
      Values are missing: {reasons.slice(0, shownWarnings).join('; ')}
      {reasons.length > shownWarnings && `; and ${reasons.length - shownWarnings} more`}
    </p>
  )
}

interface ChartProps {
  readonly title: string
  /** The newest comes last. */
  readonly values: readonly number[]
  readonly stepSeconds: number
  readonly now: ResourceUsage | undefined
  readonly limitName: string
  readonly text: (amount: number) => string
}

function Chart({ title, values, stepSeconds, now, limitName, text }: ChartProps) {
  const [pointedX, setPointedX] = useState<number>()
  const { used, reserved = 0, limit = 0 } = now ?? {}
  const peak = Math.max(used ?? 0, ...values)
  const top = headroom * Math.max(peak, reserved, limit, 1)
  // The unit of x is a step, and that of y a percent of the height.
  const width = hourSeconds / stepSeconds - 1
  const firstX = width - (values.length - 1)
  const yOf = (amount: number) => 100 * (1 - amount / top)
  const points = values.map((value, at) => `${firstX + at},${yOf(value).toFixed(1)}`).join(' ')
  const pointed = pointedX === undefined ? undefined : values[pointedX - firstX]
  const shown = pointed ?? used
  return (
    <figure class="chart">
      <figcaption>
        <span>
          {title} <strong>{shown === undefined ? '–' : text(shown)}</strong>{' '}
          {pointed !== undefined && (
            <span class="quiet">{Math.round(((width - (pointedX ?? 0)) * stepSeconds) / 60)} min ago</span>
          )}
        </span>
        <span class="legend">
          {peak > 0 && <span class="used">peak {text(peak)}</span>}
          {reserved > 0 && <span class="reserved">reserved {text(reserved)}</span>}
          {limit > 0 && (
            <span class="limit">
              {limitName} {text(limit)}
            </span>
          )}
        </span>
      </figcaption>
      <svg
        aria-hidden
        viewBox={`0 0 ${width} 100`}
        preserveAspectRatio="none"
        onPointerMove={({ clientX, currentTarget }) => {
          const box = currentTarget.getBoundingClientRect()
          setPointedX(Math.round((width * (clientX - box.left)) / box.width))
        }}
        onPointerLeave={() => setPointedX(undefined)}
      >
        <polygon points={`${firstX},100 ${points} ${width},100`} />
        {reserved > 0 && <path class="reserved" d={`M0,${yOf(reserved)}H${width}`} />}
        {limit > 0 && <path class="limit" d={`M0,${yOf(limit)}H${width}`} />}
        <polyline class="used" points={points} />
        {pointed !== undefined && <path class="pointer" d={`M${pointedX},0V100`} />}
      </svg>
      <div class="axis" aria-hidden>
        <span>1 h ago</span>
        <span>30 min</span>
        <span>now</span>
      </div>
    </figure>
  )
}
