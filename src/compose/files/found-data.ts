import { isTemplate } from '../../model/volumes/local-volumes.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { deployedDataMounts } from '../stack/local-data.js'
import type { BindFacts, DeployedService } from './facts.js'

/**
 * Finds the new services whose volumes or paths already have data on another node than the manager, for example from
 * `docker compose up`. Pinning such a service to the manager would start it empty.
 * @returns each such service as if it had run on that node.
 */
export async function servicesWithFoundData(
  services: readonly ServiceSpec[],
  managerId: string,
  { deployed, findPaths }: Pick<BindFacts, 'deployed' | 'findPaths'>,
): Promise<readonly DeployedService[]> {
  const listSources = (spec: ServiceSpec) =>
    deployedDataMounts(spec).flatMap((mount) => (isTemplate(mount) ? [] : mount.source))
  const fresh = services.filter(({ Name }) => !deployed.some(({ spec }) => spec.Name === Name))
  const sources = [...new Set(fresh.flatMap(listSources))]
  const nodes = sources.length === 0 ? [] : await findPaths(sources)
  return fresh.flatMap((spec) => {
    const [nodeId] = listSources(spec).flatMap((source) => {
      const nodesWithData = nodes
        .filter(({ withData = [] }) => withData.includes(source))
        .map((node) => node.nodeId)
      return nodesWithData.includes(managerId) ? [] : nodesWithData
    })
    return nodeId === undefined ? [] : { spec, nodeId, isRemoved: true, data: [] }
  })
}
