import type { Revision } from '../api/types.js'
import type { Moment } from '../model/timeline.js'
import { Changes } from './changes.js'
import { ExactTime } from './layout.js'
import { MarkIcon } from './mark.js'

interface TimelineProps {
  readonly moments: readonly Moment[]
  /** The text for an empty list. It must say what the list covers. */
  readonly empty: string
  /** If set, the timeline offers a rollback to each revision. */
  readonly onRollBack?: ((revision: Revision) => void) | undefined
}

export function Timeline({ moments, empty, onRollBack }: TimelineProps) {
  if (moments.length === 0) return <p class="quiet">{empty}</p>
  return (
    <ol class="timeline">
      {moments.map((moment) => {
        const { time, mark, text, detail, href, logsHref, times, revision } = moment
        return (
          <li key={`${time} ${text} ${detail}`}>
            <ExactTime time={new Date(time).toISOString()} />
            <MarkIcon mark={mark} />
            <div>
              {href === undefined ? <strong>{text}</strong> : <a href={href}>{text}</a>}
              {detail !== '' && <span> {detail}</span>}
              {revision?.current === true && <span class="tag">now</span>}
              {times > 1 && <span class="quiet"> ({times} times)</span>}
              {logsHref !== undefined && (
                <span class="quiet">
                  {' '}
                  · <a href={logsHref}>Logs</a>
                </span>
              )}
              {revision !== undefined && revision.changes !== null && <Changes changes={revision.changes} />}
              {revision?.current === false && onRollBack !== undefined && (
                <button type="button" class="quiet" onClick={() => onRollBack(revision)}>
                  Go back to {revision.revision}
                </button>
              )}
            </div>
          </li>
        )
      })}
    </ol>
  )
}
