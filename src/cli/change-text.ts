import { isDeepStrictEqual } from 'node:util'
import { groupBy } from '../env/group-by.js'
import { pinnedLabel } from '../model/placement/pins.js'
import { projectPathsLabel } from '../model/volumes/service-data.js'
import { shippedFilesLabel } from '../model/stacks/shipped-files.js'
import { stackImageLabel } from '../model/stacks/stack.js'
import type { History, SpecChange } from '../routes/schema/types.js'
import { table } from './table.js'
import { timeText } from './times.js'
import { changeValues } from '../routes/services/change-values.js'

const longestValue = 60

/** The project's paths, such as `./nginx.conf`, by the name of the secret that carries them, without its hash. */
export type ShippedPaths = ReadonlyMap<string, string>

/** Bookkeeping labels. Their changes are hidden, because they only mirror other changes. */
const records = [stackImageLabel, pinnedLabel, projectPathsLabel, shippedFilesLabel]

/** Formats a service's history as a table, with a line for each change. */
export function historyText({ revisions }: Pick<History, 'revisions'>): string {
  const rows = revisions.flatMap(({ revision, current, setAt, cause, changes }) => {
    const [first = '', ...more] = changes === null ? [''] : changeTexts(changes)
    const number = `${revision}${current ? ' (now)' : ''}`
    return [[number, timeText(setAt), cause ?? '', first], ...more.map((text) => ['', '', '', text])]
  })
  return table([['REVISION', 'SINCE', 'CAUSE', 'CHANGES'], ...rows]).join('\n')
}

/** Formats the changes of a service, in the user's own names and paths. */
export function changeTexts(changes: readonly SpecChange[], shipped?: ShippedPaths): readonly string[] {
  return changes.flatMap((change) => {
    if (records.some((label) => change.path.endsWith(`Labels[${label}]`))) return []
    const files = /\.(Secrets|Configs)$/.test(change.path) ? fileChangeTexts(change, shipped) : []
    return files.length > 0 ? files : changeText(change)
  })
}

/** Removes the hash of the data from the name of a stack's config or secret. */
export const withoutHash = (name: string): string => name.replace(/\.[0-9a-f]{8}$/, '')

interface FileReference {
  readonly ConfigName?: string
  readonly SecretName?: string
  readonly File?: { readonly Name?: string }
}

/** Says which configs, secrets and shipped files differ, such as `./nginx.conf has changed`. */
function fileChangeTexts(
  { before, after }: SpecChange,
  shipped: ShippedPaths | undefined,
): readonly string[] {
  const getFileName = ({ ConfigName, SecretName = '', File }: FileReference) => {
    if (ConfigName !== undefined) return `config ${withoutHash(ConfigName)}`
    // A history does not know the project's paths, so it names the path in the container.
    const target = /-[0-9a-f]{6}\.[0-9a-f]{8}$/.test(SecretName) ? File?.Name : undefined
    return shipped?.get(withoutHash(SecretName)) ?? target ?? `secret ${withoutHash(SecretName)}`
  }
  const byName = (list: unknown) => groupBy((list ?? []) as readonly FileReference[], getFileName)
  const [old, now] = [byName(before), byName(after)]
  return [...new Set([...old.keys(), ...now.keys()])]
    .filter((name) => !isDeepStrictEqual(old.get(name), now.get(name)))
    .map((name) => `${name} ${!old.has(name) ? 'is added' : now.has(name) ? 'has changed' : 'is removed'}`)
}

/** Formats the change of one field, such as `Image: nginx:1.27 -> nginx:1.28`. */
function changeText(change: SpecChange): string {
  // Shorten the path, but keep `ContainerSpec.` on container labels to tell them apart from service labels.
  const field = change.path.replace(/^TaskTemplate\.(?:ContainerSpec\.(?!Labels))?/, '')
  const [before, after] = changeValues(change).map((text) =>
    text === undefined || text.length <= longestValue || field === 'Image'
      ? text
      : `${text.slice(0, longestValue)}…`,
  )
  if (before === undefined) return `${field}: + ${after}`
  return after === undefined ? `${field}: - ${before}` : `${field}: ${before} -> ${after}`
}
