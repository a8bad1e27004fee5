import { refusal } from '../../worker/engine/client.js'
import { prunedShape, readResponse } from '../../worker/engine/responses.js'
import { swarmNetworkIdLabel } from '../../worker/engine/swarm-networks.js'
import type { Env } from '../../env/env.js'
import { parseDurationMs } from '../../model/duration.js'
import { SwarmError, errorText, hasCode } from '../../model/errors.js'
import type { Network } from '../../model/objects.js'
import { parseTime } from '../../model/time.js'
import type { ManagerBackend } from '../backend.js'
import type { RouteContext } from '../context.js'
import { Filters, matchesLabels } from '../http/filters.js'
import type { Query } from '../http/query.js'
import { visibleNetworks } from '../find-network.js'

const filterKeys = ['label', 'label!', 'until']

/**
 * Removes unused networks: first the cluster's (except the ingress network), then this host's.
 * Behaviour: moby daemon/prune.go, NetworksPrune.
 */
export async function pruneNetworks(
  { env, backend: { engine, swarm } }: RouteContext,
  query: Query,
): Promise<object> {
  const filters = Filters.parse(query, filterKeys)
  const untilMs = parseUntil(env, filters)
  await swarm.attachments?.releaseStopped()
  const manager = swarm.localManager()
  const deleted = manager === undefined ? [] : await pruneSwarm(env, manager, filters, untilMs)
  // Do not prune the local networks that back swarm networks. Skep removes those once no task needs them.
  const path = `/networks/prune${filters.toQuery(filterKeys, { 'label!': [swarmNetworkIdLabel] })}`
  const response = await engine.call({ method: 'POST', path })
  if (response.status >= 400) throw refusal(response)
  const { NetworksDeleted: local } = readResponse(prunedShape, 'POST /networks/prune', response.body)
  const all = [...deleted, ...(local ?? [])]
  return { NetworksDeleted: all.length === 0 ? null : all }
}

async function pruneSwarm(
  env: Env,
  { view, control }: ManagerBackend,
  filters: Filters,
  untilMs: number,
): Promise<readonly string[]> {
  const deleted: string[] = []
  for (const network of visibleNetworks(view).filter((candidate) =>
    matchesFilters(candidate, filters, untilMs),
  )) {
    try {
      await control.removeNetwork({ id: network.id })
      deleted.push(network.spec.Name ?? '')
    } catch (error) {
      const isInUse = hasCode(error, 'FailedPrecondition')
      if (!isInUse) env.log.warn({ network: network.id, err: errorText(error) }, 'could not prune a network')
    }
  }
  return deleted
}

function matchesFilters({ spec, createdAtMs }: Network, filters: Filters, untilMs: number): boolean {
  const labels = spec.Labels ?? {}
  const unwanted = filters.get('label!')
  return (
    spec.Ingress !== true &&
    createdAtMs <= untilMs &&
    matchesLabels(filters.get('label'), labels) &&
    (unwanted.length === 0 || !matchesLabels(unwanted, labels))
  )
}

/** Parses the `until` filter, a timestamp or a duration before now, to Unix ms. @throws {SwarmError} InvalidArgument. */
function parseUntil(env: Env, filters: Filters): number {
  const [text, ...others] = filters.get('until')
  if (text === undefined) return Infinity
  if (others.length > 0) throw new SwarmError('InvalidArgument', 'more than one until filter specified')
  const time = /^\d+(\.\d+)?$/.test(text) ? Number(text) * 1000 : parseTime(text)
  if (time !== undefined) return time
  try {
    return env.nowMs() - parseDurationMs(text)
  } catch (error) {
    throw new SwarmError('InvalidArgument', errorText(error), { cause: error })
  }
}
