// Compares an updater's new container with the one that it has copied.
import { isDeepStrictEqual } from 'node:util'
import { ownValue } from '../../env/own.js'
import type { CreateBody } from '../../worker/engine/types.js'

const configFields = [
  'Env',
  'Labels',
  'Cmd',
  'Entrypoint',
  'User',
  'WorkingDir',
  'Hostname',
  'Healthcheck',
] as const
/** Clients respell some other fields, such as `NetworkMode`. */
const hostFields = [
  'Binds',
  'Mounts',
  'PortBindings',
  'Devices',
  'ExtraHosts',
  'Privileged',
  'Memory',
  'NanoCpus',
  'PidsLimit',
  'ReadonlyRootfs',
  'SecurityOpt',
  'Sysctls',
  'Tmpfs',
  'Dns',
  'DnsSearch',
  'GroupAdd',
  'DeviceRequests',
] as const
const capabilityFields = ['CapAdd', 'CapDrop'] as const
/** Updaters clear these, or parts of them, by rules of their own. */
const optionalFields: readonly string[] = ['Hostname', 'Healthcheck']

/** Watchtower adds such labels to its own next container. */
const watchtowerPrefix = 'com.centurylinklabs.watchtower.'

/** The values of the compared fields, by their names. */
export type Settings = ReadonlyMap<string, unknown>

export function readSettings(body: Pick<CreateBody, (typeof configFields)[number] | 'HostConfig'>): Settings {
  const labels = Object.entries(body.Labels ?? {}).filter(([key]) => !key.startsWith(watchtowerPrefix))
  const config = { ...body, Labels: Object.fromEntries(labels) }
  return new Map<string, unknown>([
    ...configFields.map((field) => [field, config[field]] as const),
    ...hostFields.map((field) => [`HostConfig.${field}`, body.HostConfig?.[field]] as const),
    ...capabilityFields.map(
      (field) => [`HostConfig.${field}`, listCapabilities(body.HostConfig?.[field])] as const,
    ),
  ])
}

/** Clients write `net_admin` or `CAP_NET_ADMIN`, and the engine also takes a single name without a list. */
const listCapabilities = (names: unknown): readonly unknown[] =>
  [names].flat().flatMap((name) => (typeof name === 'string' ? name.toUpperCase().replace(/^CAP_/, '') : []))

/**
 * Returns a field in which the copy differs from the original. It may leave out the values of the original's image, as
 * updaters do. Behaviour: containrrr/watchtower pkg/container, GetCreateConfig.
 */
export function findChangedField(copy: Settings, original: Settings, image: Settings): string | undefined {
  return [...copy.keys()].find((field) => {
    const [value, old, inherited] = [copy, original, image].map((settings) => settings.get(field))
    if (field === 'Cmd' || field === 'Entrypoint')
      return isEmpty(value)
        ? !isEmpty(old) && !isDeepStrictEqual(inherited, old)
        : !isDeepStrictEqual(value, old)
    if (!isPartOf(value, old)) return true
    if (optionalFields.includes(field)) return false
    return listEntries(old).some((entry) => !isPartOf(entry, value) && !isPartOf(entry, inherited))
  })
}

/**
 * Splits a list or a map into those with one entry each. It drops the groups of options in a list's items, such as a
 * mount's `VolumeOptions`, because an older client loses the options that it does not know.
 */
function listEntries(value: unknown): readonly unknown[] {
  if (Array.isArray(value)) return value.map((item: unknown) => [withoutGroups(item)])
  return isObject(value) ? Object.entries(value).map((entry) => Object.fromEntries([entry])) : [value]
}

const withoutGroups = (item: unknown): unknown =>
  isObject(item) ? Object.fromEntries(Object.entries(item).filter(([, value]) => !isObject(value))) : item

const isObject = (value: unknown): value is object => typeof value === 'object' && value !== null

const isEmpty = (value: unknown): boolean => !value || (Array.isArray(value) && value.length === 0)

function isPartOf(part: unknown, whole: unknown): boolean {
  if (isEmpty(part)) return true
  if (Array.isArray(part))
    return Array.isArray(whole) && part.every((item) => whole.some((other) => isPartOf(item, other)))
  if (!isObject(part)) return part === whole
  const others = Object.fromEntries<unknown>(Object.entries(whole ?? {}))
  return Object.entries(part).every(([key, value]) => isPartOf(value, ownValue(others, key)))
}
