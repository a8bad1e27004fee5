import type { HostEngine } from '../worker/engine/interface.js'
import type { Env } from '../env/env.js'
import { taskIdLabel } from '../worker/executor/container-config.js'
import { parseBooleanFilter, Filters } from '../model/filters.js'
import { parseQuery } from './http/query.js'
import { localNetworks } from './local-networks.js'

interface Labelled {
  readonly Labels?: Readonly<Record<string, string>> | null
}

/** The path to request from the engine for a container list, and an optional filter to apply to its response. */
export interface ContainerQuery {
  readonly path: string
  readonly select?: <C extends Labelled>(containers: readonly C[]) => readonly C[]
}

/**
 * Translates the `is-task` and `network` filters for the engine. The engine does not know which containers are tasks,
 * and has its own names and IDs for swarm networks.
 * @param url the URL of `GET /containers/json`, without the version prefix.
 */
export async function containerQuery(env: Env, engine: HostEngine, url: string): Promise<ContainerQuery> {
  const [pathname = '', search = ''] = url.split('?')
  const parameters = new URLSearchParams(search)
  const filters = Filters.parse(parseQuery(search))
  const isTask = parseBooleanFilter(filters.get('is-task'))
  // An invalid `is-task` value is passed on, so that the engine rejects it.
  if (isTask === undefined && !filters.has('network')) return { path: url }
  const adapted = await addEngineNetworkIds(env, engine, filters)
  const engineFilters: Record<string, readonly string[]> = { ...adapted }
  if (isTask !== undefined) delete engineFilters['is-task']
  if (isTask === true) engineFilters['label'] = [...filters.get('label'), taskIdLabel]
  parameters.set('filters', JSON.stringify(engineFilters))
  if (isTask !== false) return { path: `${pathname}?${parameters.toString()}` }
  // Engines cannot filter by a missing label, so we remove the task containers here. We also apply `limit` here,
  // because the engine would count task containers towards it.
  const limit = Number(parameters.get('limit') ?? 0)
  if (limit > 0) parameters.set('all', '1')
  parameters.delete('limit')
  return {
    path: `${pathname}?${parameters.toString()}`,
    select: (containers) => {
      const plain = containers.filter(({ Labels }) => Labels?.[taskIdLabel] === undefined)
      return limit > 0 ? plain.slice(0, limit) : plain
    },
  }
}

/**
 * Returns `filters`, adapted for the engine. The engine may know a swarm network under a different ID, so that ID is
 * added for each swarm network that the `network` filter matches.
 */
export async function addEngineNetworkIds(
  env: Env,
  engine: HostEngine,
  filters: Filters,
): Promise<Readonly<Record<string, readonly string[]>>> {
  const selection = filters.get('network')
  if (selection.length === 0) return filters.all
  const engineIds: string[] = []
  for (const { network, engineId } of await localNetworks(env, engine)) {
    const isSelected = selection.some((value) => value === network.Name || network.Id.startsWith(value))
    if (isSelected && network.Id !== engineId) engineIds.push(engineId)
  }
  return { ...filters.all, network: [...selection, ...engineIds] }
}
