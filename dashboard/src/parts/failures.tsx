import { now } from '../api/derived.js'
import { count } from '../model/format.js'
import type { Moment } from '../model/timeline.js'

const minutes = 60
const minuteMs = 60_000
const height = 28

/** A chart of task failures in the last hour, with one bar per minute. */
export function Failures({ moments }: { readonly moments: readonly Moment[] }) {
  const perMinute = Array.from({ length: minutes }, () => 0)
  for (const { time, isFailure } of moments) {
    const at = minutes - 1 - Math.floor(Math.max(0, now.value - time) / minuteMs)
    if (isFailure === true && at >= 0) perMinute[at] = (perMinute[at] ?? 0) + 1
  }
  const most = Math.max(...perMinute)
  if (most === 0) return null
  const total = perMinute.reduce((sum, number) => sum + number)
  return (
    <figure class="failures">
      <svg class="fail" viewBox={`0 0 ${minutes * 4} ${height}`} aria-hidden>
        {perMinute.map((number, at) => {
          const tall = (number / most) * height
          return (
            <rect key={at} x={at * 4} y={height - Math.max(1, tall)} width="3" height={Math.max(1, tall)} />
          )
        })}
      </svg>
      <figcaption>
        {count(total, 'task')} failed in the last hour, at most {most} in a minute
      </figcaption>
    </figure>
  )
}
