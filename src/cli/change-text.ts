import type { History, SpecChange } from '../routes/schema/types.js'
import { table } from './table.js'

const longestValue = 60

/** Formats a service's history as a table, with a line for each change. */
export function historyText({ revisions }: Pick<History, 'revisions'>): string {
  const rows = revisions.flatMap(({ revision, current, setAt, cause, changes }) => {
    const [first = '', ...more] = changes === null ? [''] : changes.map(changeText)
    const number = `${revision}${current ? ' (now)' : ''}`
    return [[number, timeText(setAt), cause ?? '', first], ...more.map((text) => ['', '', '', text])]
  })
  return table([['REVISION', 'SINCE', 'CAUSE', 'CHANGES'], ...rows]).join('\n')
}

/** Formats the change of one field, such as `Image: nginx:1.27 -> nginx:1.28`. */
export function changeText({ path, before, after }: SpecChange): string {
  // Shorten the path, but keep `ContainerSpec.` on container labels to tell them apart from service labels.
  const field = path.replace(/^TaskTemplate\.(?:ContainerSpec\.(?!Labels))?/, '')
  const textOf = (value: unknown) => valueText(value, /^(?:Args|Command)$/.test(field) ? ' ' : ', ')
  if (before === undefined) return `${field}: + ${textOf(after)}`
  if (after === undefined) return `${field}: - ${textOf(before)}`
  if (field === 'Image') return `${field}: ${imageChangeText(itemText(before), itemText(after))}`
  return `${field}: ${textOf(before)} -> ${textOf(after)}`
}

/**
 * Formats an image change as `old -> new`. If the tag is the same, it adds shortened digests to show the difference.
 */
function imageChangeText(before: string, after: string): string {
  const [oldTag, newTag] = [before, after].map((image) => image.split('@')[0])
  const short = (image: string) => image.replace(/(@\w+:\w{12})\w+$/, '$1')
  return oldTag === newTag ? `${short(before)} -> ${short(after)}` : `${oldTag} -> ${newTag}`
}

/** Removes the fractions of a second from a timestamp. */
export function timeText(time = ''): string {
  return time.replace(/\.\d+/, '')
}

function valueText(value: unknown, separator: string): string {
  const text = Array.isArray(value) ? value.map(itemText).join(separator) : itemText(value)
  return text.length <= longestValue ? text : `${text.slice(0, longestValue)}…`
}

/** Formats one value. Configs, secrets, ports, mounts and platforms show only the fields that identify them. */
function itemText(item: unknown): string {
  if (typeof item === 'string') return item
  const known = (item ?? {}) as Readonly<Record<string, string | number | undefined>>
  const {
    ConfigName: config,
    SecretName: secret,
    PublishedPort: port,
    TargetPort: target,
    Source,
    Target,
    OS,
    Architecture = 'any',
  } = known
  if (config !== undefined || secret !== undefined) return String(config ?? secret)
  if (target !== undefined) return `${port ?? ''}:${target}`
  if (Source !== undefined && Target !== undefined) return `${Source}:${Target}`
  if (OS !== undefined) return `${OS}/${Architecture}`
  return JSON.stringify(item)
}
