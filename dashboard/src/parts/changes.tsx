import { listEffectSentences, isDisruptive, type ServiceEffect } from '../../../src/model/stacks/effects.js'
import { formatChangeValues } from '../../../src/routes/services/change-values.js'
import type { PlannedChange, SpecChange } from '../api/types.js'
import { listWrittenChanges } from '../model/changes.js'
import { nameInStack } from '../model/format.js'
import { nameField } from '../../../src/model/stacks/compose-keys.js'

interface ChangesProps {
  readonly changes: readonly SpecChange[]
  /** The largest number of changes to show. */
  readonly most?: number
}

/** Shows the differences between two specs. */
export function Changes({ changes, most = Infinity }: ChangesProps) {
  const sorted = listWrittenChanges(changes)
  const more = sorted.length - most
  return (
    <ul class="changes">
      {sorted.slice(0, most).map((change) => (
        <li key={change.path}>
          <span class="path">{nameField(change.path)}</span> <Values {...change} />
        </li>
      ))}
      {more > 0 && <li class="quiet">and {more} more</li>}
    </ul>
  )
}

/** Shows the old value struck out, and then the new one. Both look alike for a variable, whose values are hidden. */
function Values(change: SpecChange) {
  const [old, now] = formatChangeValues(change)
  if (old === now) return <>changed</>
  return (
    <>
      {old !== undefined && <del>{old}</del>}
      {old !== undefined && now !== undefined && <span aria-hidden> → </span>}
      {now !== undefined && <ins>{now}</ins>}
    </>
  )
}

const outcomes = { create: 'added', update: 'updated', keep: 'kept', remove: 'removed', leave: 'stays' }

interface ObjectChangesProps {
  readonly objects: readonly PlannedChange[]
  readonly stack?: string
}

/** Shows what a deployment does to each object of a stack. */
export function ObjectChanges({ objects, stack }: ObjectChangesProps) {
  return (
    <dl class="objects">
      {objects.map(({ kind, name, action, changes, note }) => (
        <div key={`${kind} ${name}`}>
          <dt>
            {kind !== 'service' && `${kind} `}
            {nameInStack(name, stack)}
          </dt>
          <dd>
            {listWrittenChanges(changes).length > 0 ? (
              <Changes changes={changes} />
            ) : (
              <span class={action === 'remove' ? 'fail' : 'quiet'}>{outcomes[action]}</span>
            )}{' '}
            {note}
          </dd>
        </div>
      ))}
    </dl>
  )
}

/** Shows what an action does to the running services, in the CLI's words. */
export function Effects({ effects }: { readonly effects: readonly ServiceEffect[] }) {
  return (
    <ul class="effects" aria-label="Effects">
      {effects.length === 0 && <li>No running task is affected.</li>}
      {effects.map((effect) => {
        const [first, ...more] = listEffectSentences(effect)
        return (
          <li key={effect.serviceName} class={isDisruptive(effect) ? 'warning' : ''}>
            <strong>{first}</strong> {more.join(' ')}
          </li>
        )
      })}
    </ul>
  )
}
