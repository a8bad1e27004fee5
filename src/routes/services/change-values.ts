// Formats the old and the new value of a changed field for plans and histories, in the notation of a Compose file, such
// as `8080:80` for a port. The dashboard bundles this file, so it must not import Node's modules.
import { formatDuration } from '../../model/text/duration.js'
import { formatBytes } from '../../model/text/units.js'
import type { SpecChange } from '../schema/types.js'

type Fields = Readonly<Record<string, unknown>>

/** A list whose text has more characters than this shows only the items that differ. */
const longestList = 60

/** Returns the old and the new value of a change. Each is undefined if the spec lacks the field. */
export function formatChangeValues(change: SpecChange): readonly (string | undefined)[] {
  const { path, before, after } = change
  if (path.endsWith('.Image') && typeof before === 'string' && typeof after === 'string')
    return imageTexts(before, after, change)
  const oldItems = listItems(path, before)
  const newItems = listItems(path, after)
  if (/\.(Args|Command|Test)$/.test(path)) return [oldItems?.join(' '), newItems?.join(' ')]

  const whole = [oldItems?.join(', '), newItems?.join(', ')]
  const isLong = whole.some((text = '') => text.length > longestList)
  const remaining = new Set(newItems)
  const common = new Set(oldItems?.filter((item) => remaining.has(item)))
  const hasOnlyNewOrder = [oldItems ?? [], newItems ?? []].flat().every((item) => common.has(item))
  if (!isLong || hasOnlyNewOrder) return whole
  return [oldItems && joinWithout(oldItems, common), newItems && joinWithout(newItems, common)]
}

/**
 * Whether a change only adds or removes a section without fields, such as `Placement: {}`. `Mode` is an exception,
 * because `Global: {}` has a meaning.
 */
export function isEmptyChange({ path, before, after }: SpecChange): boolean {
  return !path.startsWith('Mode.') && JSON.stringify(before ?? after) === '{}'
}

function listItems(path: string, value: unknown): readonly string[] | undefined {
  return value === undefined ? undefined : [value].flat().map((item) => itemText(path, item))
}

/** Joins the items of a list, with `…` in place of those that are left out. */
function joinWithout(items: readonly string[], leftOut: ReadonlySet<string>): string {
  const shown = items.filter((item) => !leftOut.has(item))
  if (shown.length < items.length) shown.push('…')
  return shown.join(', ')
}

/**
 * Formats the old and the new image. If they have the same tag, tells them apart by the deployments that they come
 * from, or else by the beginnings of their digests.
 */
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
    if (messagesDiffer && message) return `${tag} (${message})`
    return number === undefined ? `${tag} (new)` : `${tag} (deployment ${number})`
  }
  return [formatImage(before, beforeRelease), formatImage(after, afterRelease)]
}

function itemText(path: string, item: unknown): string {
  if (typeof item === 'number') {
    if (path.endsWith('Bytes') && item > 0) return formatBytes(item)
    if (path.endsWith('NanoCPUs')) return `${item / 1e9} CPUs`
    if (/(Delay|Interval|Monitor|Period|Timeout|Window)$/.test(path)) return formatDuration(item)
  }
  if (path.endsWith('.Hosts')) return String(item).replace(/^(\S+) (.+)$/, '$2=$1')
  if (typeof item !== 'object' || item === null) return String(item)
  const fields = item as Fields
  const text = (name: string, fallback = '') => itemText(name, fields[name] || fallback)
  const unless = (name: string, usual: string, prefix: string) =>
    text(name, usual) === usual ? '' : prefix + text(name)
  switch (path.split('.').at(-1) ?? '') {
    case 'Ports':
      return (
        joinWithColons(text('PublishedPort'), text('TargetPort')) +
        unless('Protocol', 'tcp', '/') +
        unless('PublishMode', 'ingress', ' in mode ')
      )
    case 'Mounts':
      return joinWithColons(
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
    case 'Ulimits':
      return `${text('Name')}=${text('Soft', '0')}:${text('Hard', '0')}`
    case 'Preferences':
      return `spread=${text('Spread')}`
    case 'Spread':
      return text('SpreadDescriptor')
    case 'GenericResources':
      return text('DiscreteResourceSpec') || text('NamedResourceSpec')
    case 'DiscreteResourceSpec':
    case 'NamedResourceSpec':
      return `${text('Kind')}=${text('Value')}`
    case 'Replicated':
      return 'replicated'
    case 'ReplicatedJob':
      return 'replicated-job'
    case 'Global':
      return 'global'
    case 'GlobalJob':
      return 'global-job'
    default:
      return JSON.stringify(item)
  }
}

const joinWithColons = (...parts: readonly string[]) => parts.filter(Boolean).join(':')

/** Whether `skep deploy` has made up this name for an anonymous volume. The user knows only its path in the container. */
function isKeptVolume(source: string): boolean {
  return /-[0-9a-f]{6}\.\{\{\.Task\.Slot\}\}$/.test(source)
}
