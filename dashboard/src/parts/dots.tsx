import { isUnreachable, slotsOfService, stateOf } from '../api/derived.js'
import { markOfSlot, type Mark } from '../model/marks.js'
import { MarkIcon } from './mark.js'

const mostDots = 20
const words: Readonly<Record<Mark, string>> = {
  ok: 'running',
  done: 'complete',
  busy: 'starting',
  wait: 'waiting for a node',
  fail: 'failing',
  pause: 'paused',
  back: 'rolled back',
  off: 'stopped',
}

/** Shows one status icon per replica or, for many replicas, a count per icon. */
export function Dots({ serviceId }: { readonly serviceId: string }) {
  const marks = slotsOfService(serviceId).map((slot) =>
    isUnreachable(slot.current) ? 'wait' : markOfSlot(slot, stateOf.value.get(serviceId)?.state),
  )
  const counts = new Map<Mark, number>()
  for (const mark of marks) counts.set(mark, (counts.get(mark) ?? 0) + 1)
  const label = [...counts].map(([mark, number]) => `${number} ${words[mark]}`).join(', ')
  if (marks.length === 0) return <span class="quiet">none</span>
  return (
    <span class="dots" role="img" aria-label={label} title={label}>
      {marks.length <= mostDots
        ? marks.map((mark, at) => <MarkIcon key={at} mark={mark} />)
        : [...counts].map(([mark, number]) => (
            <span key={mark}>
              <MarkIcon mark={mark} />
              {number}
            </span>
          ))}
    </span>
  )
}
