import { tolerating } from '../client/client.js'
import { volumesShape, type EngineVolume } from '../client/responses.js'
import { isOlderThan } from '../model/api-version.js'
import { filtersQuery, type Filters } from '../model/filters.js'
import { anonymousName, isPlainVolume } from '../model/volumes/local-volumes.js'
import type { EngineApi } from '../worker/engine/api.js'

/** From this API version on, a prune removes only anonymous volumes, unless the `all` filter is set. */
export const anonymousOnlySince = '1.42'

/** Lists the volumes that a prune with these filters removes if no container has them. */
export async function listPrunableVolumes(
  api: EngineApi,
  filters: Filters,
  includesNamed: boolean,
): Promise<readonly EngineVolume[]> {
  const { Volumes } = await api.read(volumesShape, 'GET', '/volumes')
  const { kind, apiVersion } = api.engine
  const hasLabel = kind === 'docker' && !isOlderThan(apiVersion, anonymousOnlySince)
  const isAnonymous = ({ Name, Labels }: EngineVolume) =>
    hasLabel ? Labels?.['com.docker.volume.anonymous'] !== undefined : anonymousName.test(Name)
  return (Volumes ?? []).filter(
    (volume) =>
      isPlainVolume(volume) && (includesNamed || isAnonymous(volume)) && filters.selectsLabels(volume.Labels),
  )
}

/**
 * Removes the unused ones among these volumes, and responds like a prune. An engine's own prune cannot skip a volume.
 * Behaviour: moby daemon/volume/service, Prune.
 */
export async function pruneVolumes(api: EngineApi, volumes: readonly EngineVolume[]): Promise<object> {
  const { Volumes } = await api.read(volumesShape, 'GET', `/volumes?${filtersQuery({ dangling: ['true'] })}`)
  const unused = new Set(Volumes?.map(({ Name }) => Name))
  const chosen = volumes.filter(({ Name }) => unused.has(Name))
  if (chosen.length === 0) return { VolumesDeleted: [], SpaceReclaimed: 0 }
  const usage = await api.diskUsage(undefined, 'volume')
  const sizes = new Map((usage.Volumes ?? []).map(({ Name, UsageData }) => [Name, UsageData?.Size ?? 0]))
  const deleted: string[] = []
  for (const { Name } of chosen) {
    const removal = api.send('DELETE', `/volumes/${encodeURIComponent(Name)}`)
    // Ignore a volume that a container has started to use (409) or that is already gone (404).
    const response = await tolerating([404, 409], removal)
    if (response !== undefined) deleted.push(Name)
  }
  const SpaceReclaimed = deleted.reduce((sum, name) => sum + Math.max(0, sizes.get(name) ?? 0), 0)
  return { VolumesDeleted: deleted, SpaceReclaimed }
}
