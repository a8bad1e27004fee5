import { posix } from 'node:path'
import { groupBy } from '../../env/group-by.js'
import { grantsOfKind, isNamedAfter, parseMountGrant } from '../../model/access/access.js'
import { listTaskMounts, parseVolumeName, buildReplicaIdentity } from '../../model/volumes/local-volumes.js'
import { isData } from '../../model/volumes/mount-kinds.js'
import { nearest } from '../../model/text/nearest.js'
import { isOneOff } from '../../model/services/one-off.js'
import { escapedLine } from '../../model/text/printable.js'
import { parseProjectPaths, projectPathsLabel, type StoredData } from '../../model/volumes/service-data.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'

/** Decides what a name on the command line means. All functions are pure. docs/reference/cli.md has the rules for users. */

export interface KnownService {
  readonly id?: string
  readonly spec: ServiceSpec
  /** What the swarm has recorded, if the command has asked for it. */
  readonly data?: readonly StoredData[]
}

/** The Compose project in whose directory the command runs. */
export interface CurrentProject {
  readonly stack: string
  readonly directory: string
  readonly workingDirectory: string
  readonly home: string
}

/** A stack, a service, or a volume or path. */
export interface NamedObject {
  readonly kind: 'stack' | 'service' | 'data'
  /** The name in the swarm. */
  readonly name: string
  readonly stack?: string | undefined
  /** The name in the Compose file, such as `db` or `./data`. */
  readonly short?: string | undefined
  /** The services of the stack, or those that mount the data. */
  readonly services: readonly string[]
  /** The volumes and paths with the data of the stack or service. */
  readonly data: readonly string[]
}

export class UnknownName extends Error {
  override readonly name = 'UnknownName'
}

const maxSuggestions = 5
const unique = <T>(items: readonly T[]) => [...new Set(items)]

/** Lists everything that has a name: first the stacks, then the services, then their volumes and paths. */
export function listNamedObjects(known: readonly KnownService[]): readonly NamedObject[] {
  const all = known.flatMap(listServiceObjects)
  return (['stack', 'service', 'data'] as const).flatMap((kind) => {
    const ofKind = all.filter((object) => object.kind === kind)
    return [...groupBy(ofKind, ({ name }) => name).values()].flatMap((same) => {
      const services = unique(same.flatMap((object) => object.services)).sort()
      const data = unique(same.flatMap((object) => object.data)).sort()
      // Each stack that shares a path has its own short name for it.
      const spellings = new Map(same.map((object) => [`${object.stack} ${object.short}`, object]))
      return [...spellings.values()].map((object) => ({ ...object, services, data }))
    })
  })
}

function listServiceObjects(service: KnownService): readonly NamedObject[] {
  const { spec, data: stored = [] } = service
  const { Name: name = '', Labels = {} } = spec
  const stack = getStackName(service)
  const common = { stack, services: [name] }
  if (isOneOff(spec)) return [{ ...common, kind: 'service', name, data: [] }]
  const paths = Object.entries(parseProjectPaths(Labels[projectPathsLabel]) ?? {})
  const named = (full: string) => ({
    ...common,
    name: full,
    short: full.startsWith(`${stack}_`)
      ? full.slice(`${stack}_`.length)
      : paths.find(([, path]) => path === full)?.[0],
  })
  const slots = unique(stored.flatMap((data) => data.slots))
  const mounts = (slots.length > 0 ? slots : [1]).flatMap((slot) =>
    listTaskMounts(buildReplicaIdentity(service, slot)),
  )
  const isRecorded = (target: string) =>
    stored.some((data) => data.target === target && data.nodes.length > 0)
  // The data that a service only reads belongs to another one.
  const data = mounts
    .filter((mount) => !mount.isReadOnly && (isData(spec, mount) || isRecorded(mount.target)))
    .map(({ source }) => source)
  return [
    ...(stack === undefined ? [] : [{ ...common, kind: 'stack', name: stack, data } as const]),
    { ...named(name), kind: 'service', data },
    ...mounts.map(({ source }) => ({ ...named(source), kind: 'data', data: [source] }) as const),
  ]
}

function matchesShortName(
  { kind, name, stack, short }: NamedObject,
  wanted: string,
  here: CurrentProject | undefined,
): boolean {
  if (here === undefined || stack !== here.stack || short === undefined) return false
  if (kind === 'service') return !wanted.includes('/') && name === toServiceName(stack, wanted)
  if (!name.startsWith('/')) return short === wanted
  const resolve = (workingDirectory: string, path: string) =>
    posix.resolve(
      workingDirectory,
      path.replace(/^~\//, () => `${here.home}/`),
    )
  return wanted.includes('/') && resolve(here.directory, short) === resolve(here.workingDirectory, wanted)
}

const matchesFullName = ({ name }: NamedObject, wanted: string) => name === parseVolumeName(wanted).source

/**
 * Resolves a name for a command about services. The project's short names come before full ones.
 * @param preferred the kind that wins if a stack and a service have the name.
 */
export function resolveName(
  all: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
  preferred: 'stack' | 'service',
): NamedObject | undefined {
  const found = [
    ...all.filter((object) => matchesShortName(object, wanted, here)),
    ...all.filter((object) => matchesFullName(object, wanted)),
  ]
  return found.find(({ kind }) => kind === preferred) ?? found.find(({ kind }) => kind !== 'data') ?? found[0]
}

/**
 * Returns the volumes and paths that a name stands for. A volume's full name always means only that volume.
 * @throws {UnknownName}
 * @throws {Error} if the name has no data, or has several meanings with different data.
 */
export function dataNamed(
  all: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
): readonly string[] {
  const exact = all.find((object) => object.kind === 'data' && matchesFullName(object, wanted))
  if (exact !== undefined) return exact.data
  const found = all.filter(
    (object) => matchesShortName(object, wanted, here) || matchesFullName(object, wanted),
  )
  if (found[0] === undefined) throw unknownName(all, wanted, here)
  const withData = found.filter(({ data }) => data.length > 0)
  const [first] = withData
  if (first === undefined) throw new Error(`${found[0].kind} ${found[0].name} has no local data`)
  if (withData.every(({ data }) => String(data) === String(first.data))) return first.data
  const choices = withData.map(({ kind, name, data }) =>
    kind === 'data' ? `volume ${name}` : `${kind} ${name} (${data.join(', ')})`,
  )
  throw new Error(`${wanted} can mean ${choices.join(' or ')}: write the full name of each volume or path`)
}

/**
 * Gives `SERVICE:PATH` the full name of its service, and a directory such as `./data` its path on the node. Keeps each
 * part that is no short name in `stack`, and a suffix such as `:ro`.
 */
export function fullMount(all: readonly NamedObject[], stack: string, mount: string): string {
  const [key = '', ...rest] = mount.split(':')
  const own = all.filter((object) => object.stack === stack)
  const exists = (name: string) => own.some((object) => object.kind === 'service' && object.name === name)
  const service = [key, toServiceName(stack, key)].find(exists) ?? key
  const directories = own.filter(({ name, services }) => name.startsWith('/') && services.includes(service))
  return [service, ...rest.map((part) => directories.find(({ short }) => short === part)?.name ?? part)].join(
    ':',
  )
}

/**
 * Gives a grant `mount` its full names. Returns any other grant as it is.
 * @throws {UnknownName} if the grant could never apply to a service of `stack`.
 */
export function fullGrant(all: readonly NamedObject[], stack: string, grant: string): string {
  const [wanted] = grantsOfKind([grant], 'mount')
  if (wanted === undefined) return grant
  const mount = fullMount(all, stack, wanted)
  if (isNamedAfter(stack, mount) && parseMountGrant(mount).path.startsWith('/')) return `mount=${mount}`
  throw new UnknownName(
    `${grant} names no service and directory of stack ${stack}. If they are not deployed yet, write mount=${stack}_SERVICE:/PATH:ro`,
  )
}

/** Creates the error for an unknown name. It suggests only names that work in this directory. */
export function unknownName(
  all: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
): UnknownName {
  const own = all.flatMap(({ stack, short }) => (stack === here?.stack && short) || [])
  const elsewhere = all.filter(({ short }) => short === wanted).map(({ name }) => name)
  const similar = nearest(wanted, [...own, ...all.map(({ name }) => name)])
  const names = [elsewhere.sort(), similar, own].find(({ length }) => length > 0)
  const hint = didYouMean(names) ?? "See 'skep ps' and 'skep volume ls'"
  return new UnknownName(escapedLine(`no such stack, service, volume or path: ${wanted}. ${hint}`))
}

/** Suggests the first few names. Returns undefined if there are none. */
export function didYouMean(names: readonly string[] = []): string | undefined {
  return names.length === 0
    ? undefined
    : `Did you mean ${unique(names).slice(0, maxSuggestions).join(' or ')}?`
}
