import type { HostEngine } from '../worker/engine/interface.js'
import type { Env } from '../env/env.js'
import { taskIdLabel } from '../worker/executor/container-config.js'
import { parseBooleanFilter, Filters } from '../model/filters.js'
import { composeServiceLabel, showServiceLabel } from '../model/stacks/container-names.js'
import { splitPair } from '../model/text/key-value.js'
import { parseQuery } from './http/query.js'
import { listLocalNetworks } from './local-networks.js'

interface Labelled {
  readonly Labels?: Readonly<Record<string, string>> | null
}

/** The path to request from the engine for a container list, and an optional filter to apply to its response. */
export interface ContainerQuery {
  readonly path: string
  readonly select?: <C extends Labelled>(containers: readonly C[]) => readonly C[]
}

/**
 * Translates the `is-task`, `network` and `label` filters for the engine. The engine does not know which containers are
 * tasks, has its own names and IDs for swarm networks, and lacks Compose's service label on tasks.
 * @param url the URL of `GET /containers/json`, without the version prefix.
 */
export async function buildContainerQuery(
  env: Env,
  engine: HostEngine,
  url: string,
  userAgent = '',
): Promise<ContainerQuery> {
  const [pathname = '', search = ''] = url.split('?')
  const parameters = new URLSearchParams(search)
  const filters = Filters.parse(parseQuery(search))
  // Compose 1.x would take the tasks for its own containers, and remove them (see `serviceKeyLabel`).
  const isTask = userAgent.startsWith('docker-compose/1.')
    ? false
    : parseBooleanFilter(filters.get('is-task'))
  const byService = filtersByService(filters)
  // An invalid `is-task` value is passed on, so that the engine rejects it.
  if (isTask === undefined && !byService && !filters.has('network')) return { path: url }
  const adapted = await toEngineFilters(env, engine, filters)
  const engineFilters: Record<string, readonly string[]> = { ...adapted }
  if (isTask !== undefined) delete engineFilters['is-task']
  if (isTask === true) engineFilters['label'] = [...(adapted['label'] ?? []), taskIdLabel]
  parameters.set('filters', JSON.stringify(engineFilters))
  if (isTask !== false && !byService) return { path: `${pathname}?${parameters.toString()}` }
  // Engines cannot filter by a missing label, or by one of two labels, so we remove containers here. We also apply
  // `limit` here, because the engine would count those containers towards it.
  const limit = Number(parameters.get('limit') ?? 0)
  if (limit > 0) parameters.set('all', '1')
  parameters.delete('limit')
  return {
    path: `${pathname}?${parameters.toString()}`,
    select: (containers) => {
      const selected = containers.filter(({ Labels }) => {
        if (isTask === false && Labels?.[taskIdLabel] !== undefined) return false
        return allowsService(filters, Labels)
      })
      return limit > 0 ? selected.slice(0, limit) : selected
    },
  }
}

const isServiceFilter = (label: string) => splitPair(label)[0] === composeServiceLabel

/** Whether the filters name Compose's service label. */
export function filtersByService(filters: Filters): boolean {
  return filters.get('label').some(isServiceFilter)
}

/**
 * Applies a filter on Compose's service label to a container's labels from the engine. `toEngineFilters` leaves that
 * filter out, because the engine stores a task's Compose service under another label.
 */
export function allowsService(filters: Filters, labels: Labelled['Labels']): boolean {
  return !filtersByService(filters) || filters.allowsLabels('label', showServiceLabel(labels ?? {}))
}

/**
 * Returns `filters`, adapted for the engine. The engine may know a swarm network under a different ID, so that ID is
 * added for each swarm network that the `network` filter matches. The caller must apply `allowsService` to the result.
 */
export async function toEngineFilters(
  env: Env,
  engine: HostEngine,
  filters: Filters,
): Promise<Readonly<Record<string, readonly string[]>>> {
  const adapted = { ...filters.all }
  if (filtersByService(filters))
    adapted['label'] = filters.get('label').filter((label) => !isServiceFilter(label))
  const selection = filters.get('network')
  if (selection.length === 0) return adapted
  const engineIds: string[] = []
  for (const { network, engineId } of await listLocalNetworks(env, engine)) {
    const isSelected = selection.some((value) => value === network.Name || network.Id.startsWith(value))
    if (isSelected && network.Id !== engineId) engineIds.push(engineId)
  }
  return { ...adapted, network: [...selection, ...engineIds] }
}
