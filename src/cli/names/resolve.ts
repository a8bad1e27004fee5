// Decides what a name on the command line means. A "full" name is the one in the swarm (`shop_db`). A "short" name is
// the one in the Compose file (`db`, `./data`), and works only in that project's directory. All functions are pure.
// docs/reference/cli.md has the rules for users.
import { posix } from 'node:path'
import { groupBy } from '../../env/group-by.js'
import { listGrantsOfKind, isNamedAfter, parseMountGrant } from '../../model/access/access.js'
import { listTaskMounts, parseVolumeName, buildReplicaIdentity } from '../../model/volumes/local-volumes.js'
import { isData } from '../../model/volumes/mount-kinds.js'
import { findSimilarNames } from '../../model/text/nearest.js'
import { isOneOff } from '../../model/services/one-off.js'
import { escapedLine } from '../../model/text/printable.js'
import { parseProjectPaths, projectPathsLabel, type StoredData } from '../../model/volumes/service-data.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'

export interface KnownService {
  readonly id?: string
  readonly spec: ServiceSpec
  /** The swarm's records of the service's data, if the command has fetched them. */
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
  readonly code = 'NotFound'
}

const maxSuggestions = 5
const unique = <T>(items: readonly T[]) => [...new Set(items)]

/** Lists everything that has a name: first the stacks, then the services, then their volumes and paths. */
export function listNamedObjects(known: readonly KnownService[]): readonly NamedObject[] {
  const perService = known.flatMap(listServiceObjects)
  const objects: NamedObject[] = []
  for (const kind of ['stack', 'service', 'data']) {
    const ofKind = perService.filter((object) => object.kind === kind)
    // Several services may name the same stack or volume, so merge their entries.
    for (const entries of groupBy(ofKind, ({ name }) => name).values()) {
      const services = unique(entries.flatMap((entry) => entry.services)).sort()
      const data = unique(entries.flatMap((entry) => entry.data)).sort()
      // Each stack that shares a path has its own short name for it.
      const byShortName = new Map(entries.map((entry) => [`${entry.stack} ${entry.short}`, entry]))
      for (const entry of byShortName.values()) objects.push({ ...entry, services, data })
    }
  }
  return objects
}

/** Lists a service's stack, the service itself, and each volume or path that it mounts. */
function listServiceObjects(service: KnownService): readonly NamedObject[] {
  const { spec, data: stored = [] } = service
  const { Name: name = '', Labels = {} } = spec
  const stack = getStackName(service)
  const common = { stack, services: [name] }
  if (isOneOff(spec)) return [{ ...common, kind: 'service', name, data: [] }]

  const projectPaths = Object.entries(parseProjectPaths(Labels[projectPathsLabel]) ?? {})
  const shorten = (fullName: string) => {
    const prefix = `${stack}_`
    if (fullName.startsWith(prefix)) return fullName.slice(prefix.length)
    const [writtenPath] = projectPaths.find(([, path]) => path === fullName) ?? []
    return writtenPath
  }

  const recordedSlots = unique(stored.flatMap((data) => data.slots))
  const slots = recordedSlots.length > 0 ? recordedSlots : [1]
  const mounts = slots.flatMap((slot) => listTaskMounts(buildReplicaIdentity(service, slot)))
  const isRecorded = (target: string) =>
    stored.some((data) => data.target === target && data.nodes.length > 0)
  // The data that a service only reads belongs to another service.
  const data = mounts
    .filter((mount) => !mount.isReadOnly && (isData(spec, mount) || isRecorded(mount.target)))
    .map(({ source }) => source)

  const objects: NamedObject[] = []
  if (stack !== undefined) objects.push({ ...common, kind: 'stack', name: stack, data })
  objects.push({ ...common, kind: 'service', name, short: shorten(name), data })
  for (const { source } of mounts) {
    objects.push({ ...common, kind: 'data', name: source, short: shorten(source), data: [source] })
  }
  return objects
}

function matchesShortName(
  { kind, name, stack, short }: NamedObject,
  wanted: string,
  here: CurrentProject | undefined,
): boolean {
  if (here === undefined || stack !== here.stack || short === undefined) return false
  if (kind === 'service') return !wanted.includes('/') && name === toServiceName(stack, wanted)
  if (!name.startsWith('/')) return short === wanted

  // A directory matches any relative path that leads to it, such as `../data` from a subdirectory.
  if (!wanted.includes('/')) return false
  const expandHome = (path: string) => path.replace(/^~\//, () => `${here.home}/`)
  const declaredPath = posix.resolve(here.directory, expandHome(short))
  const wantedPath = posix.resolve(here.workingDirectory, expandHome(wanted))
  return declaredPath === wantedPath
}

const matchesFullName = ({ name }: NamedObject, wanted: string) => name === parseVolumeName(wanted).source

/**
 * Resolves a name for a command about services. The project's short names come before full ones.
 * @param preferred the kind that wins if a stack and a service have the name.
 */
export function resolveName(
  objects: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
  preferred: 'stack' | 'service',
): NamedObject | undefined {
  const matches = [
    ...objects.filter((object) => matchesShortName(object, wanted, here)),
    ...objects.filter((object) => matchesFullName(object, wanted)),
  ]
  const ofPreferredKind = matches.find(({ kind }) => kind === preferred)
  const stackOrService = matches.find(({ kind }) => kind !== 'data')
  return ofPreferredKind ?? stackOrService ?? matches[0]
}

/**
 * Returns the volumes and paths that a name stands for. A volume's full name always means only that volume.
 * @throws {UnknownName}
 * @throws {Error} if the name has no data, or has several meanings with different data.
 */
export function resolveDataName(
  objects: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
): readonly string[] {
  const exact = objects.find((object) => object.kind === 'data' && matchesFullName(object, wanted))
  if (exact !== undefined) return exact.data
  const found = objects.filter(
    (object) => matchesShortName(object, wanted, here) || matchesFullName(object, wanted),
  )
  if (found[0] === undefined) throw unknownName(objects, wanted, here)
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
 * Expands the short names in `SERVICE:PATH`: `db:./data:ro` becomes, for example, `shop_db:/srv/shop/data:ro`. A part
 * that is not a short name in `stack` stays unchanged.
 */
export function expandMount(objects: readonly NamedObject[], stack: string, mount: string): string {
  const [key = '', ...rest] = mount.split(':')
  const inStack = objects.filter((object) => object.stack === stack)
  const exists = (name: string) => inStack.some((object) => object.kind === 'service' && object.name === name)
  const service = [key, toServiceName(stack, key)].find(exists) ?? key

  const directories = inStack.filter(
    ({ name, services }) => name.startsWith('/') && services.includes(service),
  )
  const expanded = rest.map((part) => directories.find(({ short }) => short === part)?.name ?? part)
  return [service, ...expanded].join(':')
}

/**
 * Expands the short names in `mount=SERVICE:PATH`, a grant that allows a stack a bind mount. Returns any other grant
 * unchanged.
 * @throws {UnknownName} if the grant could never apply to a service of `stack`.
 */
export function expandGrant(objects: readonly NamedObject[], stack: string, grant: string): string {
  const [wanted] = listGrantsOfKind([grant], 'mount')
  if (wanted === undefined) return grant
  const mount = expandMount(objects, stack, wanted)
  if (isNamedAfter(stack, mount) && parseMountGrant(mount).path.startsWith('/')) return `mount=${mount}`
  throw new UnknownName(
    `${grant} names no service and directory of stack ${stack}. If they are not deployed yet, write mount=${stack}_SERVICE:/PATH:ro`,
  )
}

/** Creates the error for an unknown name. It suggests only names that work in this directory. */
export function unknownName(
  objects: readonly NamedObject[],
  wanted: string,
  here: CurrentProject | undefined,
): UnknownName {
  const shortNamesHere: string[] = []
  for (const { stack, short } of objects) {
    if (short && stack === here?.stack) shortNamesHere.push(short)
  }
  const inOtherStacks = objects.filter(({ short }) => short === wanted).map(({ name }) => name)
  const similar = findSimilarNames(wanted, [...shortNamesHere, ...objects.map(({ name }) => name)])
  const names = [inOtherStacks.sort(), similar, shortNamesHere].find((list) => list.length > 0)
  const hint = didYouMean(names) ?? "See 'skep ps' and 'skep volume ls'"
  return new UnknownName(escapedLine(`no such stack, service, volume or path: ${wanted}. ${hint}`))
}

/** Suggests the first few names. Returns undefined if there are none. */
export function didYouMean(names: readonly string[] = []): string | undefined {
  if (names.length === 0) return undefined
  return `Did you mean ${unique(names).slice(0, maxSuggestions).join(' or ')}?`
}
