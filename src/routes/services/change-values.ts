// Writes the values of a spec as a Compose file would. The dashboard bundles this file, so it must not import Node's modules.
import { formatDuration } from '../../model/text/duration.js'
import { byteText } from '../../model/text/units.js'
import type { SpecChange } from '../schema/types.js'

type Fields = Readonly<Record<string, unknown>>

/** A longer list shows only the items that differ. */
const longestList = 60

/** Returns the old and the new value of a change. Each is undefined if the spec lacks the field. */
export function changeValues(change: SpecChange): readonly (string | undefined)[] {
  const { path, before, after } = change
  if (path.endsWith('.Image') && typeof before === 'string' && typeof after === 'string')
    return imageTexts(before, after, change)
  const lists = [before, after].map((value) =>
    value === undefined ? undefined : [value].flat().map((item) => itemText(path, item)),
  )
  if (/\.(Args|Command|Test)$/.test(path)) return lists.map((words) => words?.join(' '))
  const [old, now] = lists.map((items) => new Set(items))
  const differing = lists.map((items) => items?.filter((item) => !old?.has(item) || !now?.has(item)) ?? [])
  const isLong =
    differing.flat().length > 0 && lists.some((items = []) => items.join(', ').length > longestList)
  return lists.map((items, at) => {
    const own = differing[at] ?? []
    return (items && isLong && own.length < items.length ? [...own, '…'] : items)?.join(', ')
  })
}

/** Tells two images with the same tag apart by their releases, or else by the beginnings of their digests. */
function imageTexts(
  before: string,
  after: string,
  { beforeRelease, afterRelease }: SpecChange,
): readonly string[] {
  const [tag = '', newTag = ''] = [before, after].map((image) => image.split('@')[0])
  if (tag !== newTag) return [tag, newTag]
  const messagesDiffer = beforeRelease?.message !== afterRelease?.message
  const formatImage = (image: string, release: SpecChange['afterRelease']) => {
    if (release === undefined) return image.replace(/(@\w+:\w{12})\w+$/, '$1')
    const { message, number } = release
    return `${tag} (${(messagesDiffer && message) || (number === undefined ? 'new' : `deployment ${number}`)})`
  }
  return [formatImage(before, beforeRelease), formatImage(after, afterRelease)]
}

function itemText(path: string, item: unknown): string {
  if (typeof item === 'number') {
    if (path.endsWith('Bytes') && item > 0) return byteText(item)
    if (path.endsWith('NanoCPUs')) return `${item / 1e9} CPUs`
    if (/(Delay|Interval|Monitor|Period|Timeout|Window)$/.test(path)) return formatDuration(item)
  }
  if (typeof item !== 'object' || item === null) return String(item)
  const fields = item as Fields
  const text = (name: string, fallback = '') => itemText(name, fields[name] || fallback)
  const unless = (name: string, usual: string, prefix: string) =>
    text(name, usual) === usual ? '' : prefix + text(name)
  switch (path.split('.').at(-1) ?? '') {
    case 'Ports':
      return (
        joined(text('PublishedPort'), text('TargetPort')) +
        unless('Protocol', 'tcp', '/') +
        unless('PublishMode', 'ingress', ' in mode ')
      )
    case 'Mounts':
      return joined(
        isKeptVolume(text('Source')) ? '' : text('Source'),
        text('Target'),
        fields['ReadOnly'] ? 'ro' : '',
      )
    case 'Networks':
      return text('Target') + unless('Aliases', '', ' as ')
    case 'Aliases':
      return Object.values(fields).join(' and ')
    case 'Secrets':
    case 'Configs':
      return text('SecretName', text('ConfigName'))
    case 'Platforms':
      return `${text('OS')}/${text('Architecture', 'any')}`
    default:
      return (
        Object.entries(fields)
          .map(([name, value]) => `${name}=${itemText(name, value)}`)
          .join(' ') || '{}'
      )
  }
}

const joined = (...parts: readonly string[]) => parts.filter(Boolean).join(':')

/** Whether `skep deploy` has made up this name for an anonymous volume. The user knows only its path in the container. */
function isKeptVolume(source: string): boolean {
  return /-[0-9a-f]{6}\.\{\{\.Task\.Slot\}\}$/.test(source)
}
