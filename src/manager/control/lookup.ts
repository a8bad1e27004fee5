import { badRequest, clusterError, notFound, type SwarmError } from '../../model/errors.js'
import type { Config, Meta, Network, Node, Secret, Service, Task, Volume } from '../../model/objects.js'
import { taskName } from '../../model/objects.js'
import type { View } from '../../store/store.js'
import type { ReadTable } from '../../store/table.js'
import { isOneOff } from '../../model/services/one-off.js'

/**
 * Finds an object by full ID, else by full name, else by ID prefix.
 * Behaviour: moby daemon/cluster/helpers.go.
 */
function find<T extends Meta>(
  kind: string,
  table: { get(id: string): T | undefined; byIdPrefix(prefix: string): readonly T[] },
  ref: string,
  byName: readonly T[],
): T {
  const exact = table.get(ref)
  if (exact !== undefined) return exact
  const matches = byName.length > 0 || ref === '' ? byName : table.byIdPrefix(ref)
  const [first] = matches
  if (first === undefined) throw notFound(kind, ref)
  if (matches.length > 1) {
    throw badRequest(`${kind} ${ref} is ambiguous (${matches.length} matches found)`)
  }
  return first
}

/**
 * Finds a service by ID, name or ID prefix.
 * @throws {SwarmError} NotFound; InvalidArgument if several objects match.
 */
export function findService(view: View, ref: string): Service {
  const named = view.services.by('name', ref.toLowerCase()).filter(({ spec }) => spec.Name === ref)
  return find('service', view.services, ref, named)
}

/** Finds a node by ID, hostname or ID prefix. Nodes may share a hostname. @throws like `findService`. */
export function findNode(view: View, ref: string): Node {
  const named = view.nodes
    .by('name', ref.toLowerCase())
    .filter(({ description }) => description?.Hostname === ref)
  return find('node', view.nodes, ref, named)
}

/** @throws like `findService`. */
export function findTask(view: View, ref: string): Task {
  // A task's name, such as `web.1.ID`, ends with its ID.
  const id = ref.slice(ref.lastIndexOf('.') + 1)
  const task = id === ref ? undefined : view.tasks.get(id)
  const named = task !== undefined && taskName(task) === ref ? [task] : []
  return find('task', view.tasks, ref, named)
}

/** Matches names case-insensitively. @throws like `findService`. */
export function findSecret(view: View, ref: string): Secret {
  return findFile('secret', view.secrets, ref)
}

/** Matches names case-insensitively. @throws like `findService`. */
export function findConfig(view: View, ref: string): Config {
  return findFile('config', view.configs, ref)
}

/** Finds a secret or config. A retired one, whose name has passed to newer data, is found only by its full ID. */
function findFile<T extends Secret | Config>(kind: string, table: ReadTable<T, 'name'>, ref: string): T {
  const get = (id: string) => table.get(id)
  const byIdPrefix = (prefix: string) => table.byIdPrefix(prefix).filter(({ isRetired }) => !isRetired)
  return find(kind, { get, byIdPrefix }, ref, table.by('name', ref.toLowerCase()))
}

/** @throws like `findService`. */
export function findNetwork(view: View, ref: string): Network {
  const named = view.networks.by('name', ref.toLowerCase()).filter(({ spec }) => spec.Name === ref)
  return find('network', view.networks, ref, named)
}

/**
 * Finds a volume by name or full ID. ID prefixes are not accepted, because `docker volume rm db` could then delete an
 * unrelated volume whose ID starts with `db`.
 * @throws {SwarmError} NotFound.
 */
export function findVolume(view: View, ref: string): Volume {
  const named = view.volumes.by('name', ref.toLowerCase()).filter(({ spec }) => spec.Name === ref)
  return find('volume', { get: (id) => view.volumes.get(id), byIdPrefix: () => [] }, ref, named)
}

/** Returns the services of a stack, without its one-off tasks. @throws {SwarmError} NotFound if it has none. */
export function findStack(view: Pick<View, 'services'>, name: string): readonly Service[] {
  const services = view.services.by('stack', name).filter(({ spec }) => !isOneOff(spec))
  if (services.length === 0) throw stackNotFound(name)
  return services
}

export function stackNotFound(name: string): SwarmError {
  return notFound('stack', name)
}

/**
 * Refuses an update that is based on an outdated spec. Call it after all other validation, as Docker does. Unlike
 * Docker, it accepts an older version if the spec has not changed since then.
 * @throws {SwarmError} Unknown, which clients see as HTTP 500. Clients match on the error text.
 */
export function checkVersion(object: Meta, version: number): void {
  const isSameSpec = object.version === version || object.sameSpecVersions?.includes(version) === true
  if (!isSameSpec) throw clusterError('Unknown', 'update out of sequence')
}
