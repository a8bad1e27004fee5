import { useState } from 'preact/hooks'
import { count } from '../model/format.js'

/** The space above the highest line, as a share of its height. */
const headroom = 1.08

/** Returns the minutes that a graph spans. The span grows in steps of ten, so that a short history fills most of it. */
const getSpanMinutes = (values: readonly number[], stepSeconds: number) =>
  10 * Math.max(1, Math.ceil((values.length * stepSeconds) / 600))

/** In each graph, x counts steps up to 0, which is now. y is a percent of the height. */
const scaleY = (amount: number, top: number) => (100 * (1 - amount / (headroom * top))).toFixed(1)

function Area({ values, top }: { readonly values: readonly number[]; readonly top: number }) {
  // The first value also marks the beginning of its step.
  const points = [...values.slice(0, 1), ...values]
    .map((value, at) => `${at - values.length},${scaleY(value, top)}`)
    .join(' ')
  return (
    <>
      <polygon points={`${-values.length},100 ${points} 0,100`} />
      <polyline class="used" points={points} />
    </>
  )
}

/** A small graph of one value per minute, whose full height stands for `top`. */
export function Spark({ values, top }: { readonly values: readonly number[]; readonly top: number }) {
  const minutes = getSpanMinutes(values, 60)
  const peak = Math.round((100 * Math.max(0, ...values)) / top)
  return (
    <svg class="plot" role="img" viewBox={`${-minutes} 0 ${minutes} 100`} preserveAspectRatio="none">
      <title>
        {values.length === 0 ? 'No history yet' : `At most ${peak}% in the last ${values.length} min`}
      </title>
      <Area values={values} top={top} />
    </svg>
  )
}

interface ChartProps {
  readonly title: string
  /** The newest comes last. */
  readonly values: readonly number[]
  readonly stepSeconds: number
  readonly current: number | undefined
  readonly text: (amount: number) => string
  /** Horizontal lines. `kind` is a CSS class. */
  readonly lines?: readonly { readonly kind: string; readonly name: string; readonly amount: number }[]
  /** The ages of deployments in seconds. Each gets a vertical line. */
  readonly deployments?: readonly number[]
  readonly isBad?: boolean
}

/** Shows up to an hour of values. Pointing at a moment shows its value. */
export function Chart({
  title,
  values,
  stepSeconds,
  current,
  text,
  lines = [],
  deployments = [],
  isBad,
}: ChartProps) {
  const [pointedX, setPointedX] = useState(0)
  const peak = Math.max(current ?? 0, ...values)
  const top = Math.max(1, peak, ...lines.map(({ amount }) => amount))
  const minutes = getSpanMinutes(values, stepSeconds)
  const width = (minutes * 60) / stepSeconds
  const marks = deployments.map((age) => -age / stepSeconds).filter((x) => x >= -width)
  const shown = pointedX < 0 ? values.at(pointedX - 1) : current
  return (
    <figure class={isBad ? 'chart bad' : 'chart'}>
      <figcaption>
        <span>
          {title} <strong>{shown === undefined ? '–' : text(shown)}</strong>{' '}
          {pointedX < 0 && <span class="quiet">{Math.round((-pointedX * stepSeconds) / 60)} min ago</span>}
        </span>
        <span class="legend">
          {peak > 0 && <span class="used">peak {text(peak)}</span>}
          {lines.map(({ kind, name, amount }) => (
            <span key={kind} class={kind}>
              {name} {text(amount)}
            </span>
          ))}
          {marks.length > 0 && <span class="deployment">{count(marks.length, 'deployment')}</span>}
        </span>
      </figcaption>
      <svg
        aria-hidden
        class="plot"
        viewBox={`${-width} 0 ${width} 100`}
        preserveAspectRatio="none"
        onPointerMove={({ clientX, currentTarget }) => {
          const box = currentTarget.getBoundingClientRect()
          setPointedX(Math.round((width * (clientX - box.right)) / box.width))
        }}
        onPointerLeave={() => setPointedX(0)}
      >
        <Area values={values} top={top} />
        {lines.map(({ kind, amount }) => (
          <path key={kind} class={kind} d={`M0,${scaleY(amount, top)}H${-width}`} />
        ))}
        <path class="deployment" d={marks.map((x) => `M${x},0V100`).join('')} />
        {pointedX < 0 && <path class="pointer" d={`M${pointedX},0V100`} />}
      </svg>
      <div class="axis" aria-hidden>
        <span>{minutes} min ago</span>
        <span>{minutes / 2} min</span>
        <span>now</span>
      </div>
    </figure>
  )
}
