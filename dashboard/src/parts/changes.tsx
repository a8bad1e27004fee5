import type { PlannedChange, SpecChange } from '../api/types.js'
import { writtenChanges } from '../model/changes.js'
import { bytes, cpus, nameInStack, pathName, value } from '../model/format.js'

function shown(path: string, member: unknown): string {
  if (typeof member === 'number' && path.endsWith('MemoryBytes')) return bytes(member)
  if (typeof member === 'number' && path.endsWith('NanoCPUs')) return `${cpus(member)} CPUs`
  if (typeof member === 'string' && path.endsWith('.Image')) return member.replace(/(@\w+:\w{12})\w+$/, '$1')
  return value(member)
}

interface ChangesProps {
  readonly changes: readonly SpecChange[]
  /** The largest number of changes to show. */
  readonly most?: number
}

/** Shows the differences between two specs. */
export function Changes({ changes, most = Infinity }: ChangesProps) {
  const sorted = writtenChanges(changes)
  const more = sorted.length - most
  return (
    <ul class="changes">
      {sorted.slice(0, most).map((change) => (
        <li key={change.path}>
          <span class="path">{pathName(change.path)}</span> <Values {...change} />
        </li>
      ))}
      {more > 0 && <li class="quiet">and {more} more</li>}
    </ul>
  )
}

/** Shows the old value struck out, and then the new one. Both look alike for a variable, whose values are hidden. */
function Values({ path, before, after }: SpecChange) {
  const [old, now] = [before, after].map((member) => (member === undefined ? undefined : shown(path, member)))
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
            {writtenChanges(changes).length > 0 ? (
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
