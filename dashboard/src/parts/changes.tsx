import type { SpecChange } from '../api/types.js'
import { bytes, cpus, pathName, value } from '../model/format.js'

function shown(path: string, member: unknown): string {
  if (typeof member === 'number' && path.endsWith('MemoryBytes')) return bytes(member)
  if (typeof member === 'number' && path.endsWith('NanoCPUs')) return `${cpus(member)} CPUs`
  return value(member)
}

interface ChangesProps {
  readonly changes: readonly SpecChange[]
  /** The largest number of changes to show. */
  readonly most?: number
}

/** Ranks image and replica changes first, because they are the most common. */
const rank = ({ path }: SpecChange) => (/\.(Image|Replicas)$/.test(path) ? 0 : 1)

/** Shows the differences between two specs: each old value struck out, followed by the new one. */
export function Changes({ changes, most = Infinity }: ChangesProps) {
  const sorted = changes.toSorted((a, b) => rank(a) - rank(b))
  const more = changes.length - most
  return (
    <ul class="changes">
      {sorted.slice(0, most).map(({ path, before, after }) => (
        <li key={path}>
          <span class="path">{pathName(path)}</span>{' '}
          {before !== undefined && <del>{shown(path, before)}</del>}
          {before !== undefined && after !== undefined && <span aria-hidden> → </span>}
          {after !== undefined && <ins>{shown(path, after)}</ins>}
        </li>
      ))}
      {more > 0 && <li class="quiet">and {more} more</li>}
    </ul>
  )
}
