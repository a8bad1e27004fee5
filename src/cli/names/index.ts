// Resolves the names on a command line to stacks, services and volumes. A name may be the full name in the swarm
// (`shop_db`), or the short name from the Compose file of the working directory (`db`). This file fetches the
// candidates, and `resolve.ts` has the rules. The lookups throw `UnknownName` for a name that matches nothing.
import { tolerating } from '../../client/daemon-client.js'
import { anonymousName, parseVolumeName } from '../../model/volumes/local-volumes.js'
import { findSimilarNames } from '../../model/text/nearest.js'
import { containerNameLabel } from '../../model/networks/network-labels.js'
import { isOneOff } from '../../model/services/one-off.js'
import { escapedLine } from '../../model/text/printable.js'
import { getStackName, buildStackFilter } from '../../model/stacks/stack.js'
import { call, type Api } from '../../routes/call.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import {
  resolveDataName,
  didYouMean,
  resolveName,
  listNamedObjects,
  unknownName,
  UnknownName,
  type KnownService,
  type NamedObject,
} from './resolve.js'
import type { RouteResponse } from '../../routes/schema/index.js'
import { splitFilterValues, type ListFilters } from '../../model/filters.js'
import { findCurrentProject, getCurrentStack } from './here.js'

export { findCurrentProject, getCurrentStack }

/** The minimum length of an ID prefix. A shorter one, such as `db`, is more likely a mistyped name. */
const leastIdLength = 6

/** Thrown for a service that this directory's project declares, but that is not deployed. */
export class NotDeployed extends Error {
  readonly code = 'NotFound'
}

/** Lists services. @param filters the `filters` of `GET /services`. Without them, the response may be very large. */
export async function listServices(api: Api, filters?: ListFilters) {
  return (await call(api, 'GET /services', { query: { filters } })).map(toListedService)
}

export type ListedService = ReturnType<typeof toListedService>

function toListedService({ ID, Spec, Endpoint }: RouteResponse<'GET /services/{id}'>) {
  return { id: ID, name: Spec.Name ?? '', spec: Spec, endpoint: Endpoint }
}

/** Lists the services of a stack, including its one-off tasks. */
export async function listStackServices(api: Api, stack: string): Promise<readonly ListedService[]> {
  const services = await listServices(api, buildStackFilter(stack))
  // For an empty name, the filter matches every stack.
  return services.filter((service) => getStackName(service) === stack)
}

/** Lists the services with these full names, and skips names that do not exist. */
export async function listNamedServices(
  api: Api,
  names: readonly string[],
): Promise<readonly ListedService[]> {
  // The filter matches prefixes.
  const list = async (part: readonly string[]) =>
    (await listServices(api, { name: part })).filter(({ name }) => part.includes(name))
  return (await Promise.all(splitFilterValues([...new Set(names)]).map(list))).flat()
}

/** Lists the services of this directory's project. */
async function listProjectServices(api: Api): Promise<readonly ListedService[]> {
  const stack = findCurrentProject()?.stack
  return stack === undefined ? [] : listStackServices(api, stack)
}

/**
 * Reads enough services to resolve a name: first those of this directory's project, and then the stack and the service
 * with that name. Only for other names, such as a volume or a typo, does it read the whole swarm.
 */
async function listCandidates(
  api: Api,
  wanted: string,
  preferred: StackOrService['kind'],
): Promise<readonly ListedService[]> {
  const findKind = (services: readonly ListedService[]) =>
    resolveName(listNamedObjects(services), wanted, findCurrentProject(), preferred)?.kind
  const projectServices = await listProjectServices(api)
  if (findKind(projectServices) === preferred) return projectServices

  if (/^\w[\w.-]*$/.test(wanted)) {
    const [stack, service] = await Promise.all([
      listStackServices(api, wanted),
      // The status 400 means that the name is the start of several IDs.
      tolerating([400, 404], call(api, 'GET /services/{id}', { id: wanted })),
    ])
    const named = [...projectServices, ...stack]
    const isNew = service !== undefined && !named.some(({ id }) => id === service.ID)
    if (isNew) named.push(toListedService(service))
    const kind = findKind(named)
    if (kind === 'stack' || kind === 'service') return named
  }
  return listServices(api)
}

function lookUp(services: readonly KnownService[], wanted: string, preferred: StackOrService['kind']) {
  const objects = listNamedObjects(services)
  const here = findCurrentProject()
  const byName = resolveName(objects, wanted, here, preferred)
  if (byName !== undefined) return byName

  // A `container_name` or the prefix of an ID works too, if it matches only one service.
  const [match, ...others] = services.filter((service) => matchesAlias(service, wanted))
  const byAlias = objects.find(({ kind, name }) => kind === 'service' && name === match?.spec.Name)
  if (byAlias === undefined || others.length > 0) throw unknownName(objects, wanted, here)
  return byAlias
}

function matchesAlias({ id = '', spec }: KnownService, wanted: string): boolean {
  if (spec.Labels?.[containerNameLabel] === wanted) return true
  return wanted.length >= leastIdLength && id.startsWith(wanted)
}

/** Returns the full names of the services that a name stands for. */
export async function findServices(api: Api, wanted: string): Promise<readonly string[]> {
  return lookUp(await listCandidates(api, wanted, 'service'), wanted, 'service').services
}

/**
 * Like `findServices`, but returns no names for a service of this directory's project that is not deployed, as in Compose.
 */
export async function findDeployed(api: Api, wanted: string): Promise<readonly string[]> {
  return (await lookUpDeployed(api, wanted))?.services ?? []
}

/** Like `findDeployed`, but also tells whether the name is a stack, a service or data. */
export async function lookUpDeployed(api: Api, wanted: string): Promise<NamedObject | undefined> {
  try {
    return lookUp(await listCandidates(api, wanted, 'service'), wanted, 'service')
  } catch (error) {
    if (error instanceof UnknownName && (await isDeclaredService(wanted))) return undefined
    throw error
  }
}

/** Like `findServices`. @throws {Error} if there are several. */
export async function findService(api: Api, wanted: string): Promise<string> {
  return requireSingle(wanted, await findServices(api, wanted))
}

/** Like `findService`, for a command that can write to the service's data. @throws {Error} as `lookUpToChange`. */
export async function findServiceToEnter(
  api: Api,
  wanted: string,
): Promise<{ readonly name: string; readonly labels: KnownService['spec']['Labels'] }> {
  const candidates = await listCandidates(api, wanted, 'service')
  const name = requireSingle(wanted, (await lookUpToChange(candidates, wanted)).services)
  return { name, labels: candidates.find(({ spec }) => spec.Name === name)?.spec.Labels }
}

/**
 * Looks up a name for a command that changes something. If this directory's project declares a service of that name,
 * nothing else can match. Otherwise a second `skep down db` would remove an unrelated stack called `db`.
 * @throws {NotDeployed}
 */
async function lookUpToChange(services: readonly KnownService[], wanted: string): Promise<NamedObject> {
  const stack = findCurrentProject()?.stack
  const isDeployedHere =
    stack !== undefined &&
    services.some(
      (service) => getStackName(service) === stack && service.spec.Name === toServiceName(stack, wanted),
    )
  // Read the Compose files only if necessary, because that takes longer than the rest of `skep exec`.
  if (isDeployedHere || !(await isDeclaredService(wanted))) return lookUp(services, wanted, 'service')
  throw new NotDeployed(
    `service ${wanted} of project ${getCurrentStack()} is not deployed: see 'skep ps'. If its stack has another name, add -p`,
  )
}

/** A stack or a service that a command changes. */
export interface StackOrService {
  readonly kind: 'stack' | 'service'
  readonly name: string
}

export const asService = (name: string): StackOrService => ({ kind: 'service', name })

/** Looks up a stack or service to change. @throws {Error} for a volume or a path, and as `lookUpToChange`. */
export async function findSubject(api: Api, wanted: string): Promise<StackOrService> {
  const { kind, name, services } = await lookUpToChange(await listCandidates(api, wanted, 'service'), wanted)
  if (kind !== 'data') return { kind, name }
  throw new Error(`${wanted} is data of ${services.join(', ')}: name a service or a stack`)
}

/** Returns the services that stacks and services stand for. A stack's one-off tasks do not count. */
export async function expandToServices(api: Api, subjects: readonly StackOrService[]) {
  const listNames = (kind: StackOrService['kind']) =>
    subjects.filter((subject) => subject.kind === kind).map(({ name }) => name)
  const [named, ...stacks] = await Promise.all([
    listNamedServices(api, listNames('service')),
    ...listNames('stack').map((stack) => listStackServices(api, stack)),
  ])
  const services = [...named, ...stacks.flat().filter(({ spec }) => !isOneOff(spec))]
  return [...new Map(services.map((service) => [service.id, service])).values()]
}

/** Returns the full name of a stack or a service, for a route that takes both. '' means the whole swarm. */
export async function findScope(api: Api, wanted: string): Promise<string> {
  if (wanted === '') return wanted
  // Listing services needs a leader, but `skep status` must work without one. In that case, use the name as typed.
  const services = await tolerating([500, 503], listCandidates(api, wanted, 'stack'))
  if (services === undefined) return wanted
  const object = lookUp(services, wanted, 'stack')
  return object.kind === 'data' ? requireSingle(wanted, object.services) : object.name
}

/**
 * Returns the full names of the volumes and paths that each name stands for. Removed services count, if their data remains.
 * @param alsoKnown further full names, such as those that only a backup has.
 */
export async function findData(api: Api, names: readonly string[], alsoKnown: readonly string[] = []) {
  const [existing, { services: stored }] = await Promise.all([
    listServices(api),
    call(api, 'GET /skep/v1/service-data'),
  ])
  const existingWithData = existing.map((service) => {
    const record = stored.find(({ spec }) => spec.Name === service.spec.Name)
    return { ...record, ...service }
  })
  const removed = stored.filter(({ isRemoved }) => isRemoved)
  const mounted = listNamedObjects([...existingWithData, ...removed])

  // Listing the volumes calls every node. So do it only if a name may mean an unmounted volume.
  const isResolved = (wanted: string) =>
    wanted.startsWith('.') || mounted.some(({ kind, name }) => kind === 'data' && name === wanted)
  const otherNames = [...alsoKnown]
  if (!names.every(isResolved)) {
    const { volumes } = await call(api, 'GET /skep/v1/volumes', { query: { skipSizes: true } })
    for (const { name } of volumes) otherNames.push(name)
  }

  const others = otherNames.map((name): NamedObject => ({ kind: 'data', name, services: [], data: [name] }))
  return names.map((name) => resolveDataName([...mounted, ...others], name, findCurrentProject()))
}

/** Like `findData`, for a command that must change only one volume or path. Returns an absolute path as it is. */
export async function findVolume(api: Api, wanted: string): Promise<string> {
  const alsoKnown =
    wanted.startsWith('/') || anonymousName.test(wanted) ? [parseVolumeName(wanted).source] : []
  const matches = await findData(api, [wanted], alsoKnown)
  return requireSingle(wanted, matches.flat())
}

/** Checks that each name is a node's hostname, or the start of its ID. An empty name stands for an unused flag. */
export async function mustKnowNodes(api: Api, ...names: readonly string[]): Promise<void> {
  if (names.join('') === '') return
  const nodes = await call(api, 'GET /nodes')
  const hostnames = nodes.map(({ Description }) => Description.Hostname).filter((name) => name !== undefined)
  for (const name of names) {
    if (hostnames.includes(name) || nodes.some(({ ID }) => ID.startsWith(name))) continue
    const hint = didYouMean(findSimilarNames(name, hostnames)) ?? "See 'docker node ls'"
    throw new UnknownName(`node ${escapedLine(name)} not found. ${hint}`)
  }
}

/**
 * Converts a node's path of a project directory to its name in the Compose file, such as `./data`. Returns other names
 * as they are.
 */
export type ShortPath = (name: string) => string

export async function shortPaths(api: Api): Promise<ShortPath> {
  const objects = listNamedObjects(await listProjectServices(api))
  const directories = objects.filter(({ name }) => name.startsWith('/'))
  return (path) => directories.find(({ name }) => name === path)?.short ?? path
}

async function isDeclaredService(key: string): Promise<boolean> {
  const { findLocalDeclaration } = await import('./declarations.js')
  return findLocalDeclaration('services', key) !== undefined
}

function requireSingle(wanted: string, names: readonly string[]): string {
  const [name, ...others] = names
  if (name !== undefined && others.length === 0) return name
  throw new Error(`${wanted} stands for ${names.join(', ')}: name one of them`)
}
