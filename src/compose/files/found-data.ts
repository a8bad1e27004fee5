import { isTemplate } from '../../model/volumes/local-volumes.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { listDeployedDataMounts } from '../stack/local-data.js'
import type { BindFacts, DeployedService } from './facts.js'

/**
 * Finds the new services whose volumes or paths already have data on another node than the manager, for example from
 * `docker compose up`. Pinning such a service to the manager would start it empty.
 * @returns an entry for each such service, in the form of a removed service that last ran on that node.
 */
export async function findServicesWithData(
  services: readonly ServiceSpec[],
  managerId: string,
  { deployed, findPaths }: Pick<BindFacts, 'deployed' | 'findPaths'>,
): Promise<readonly DeployedService[]> {
  const newServices = services.filter(({ Name }) => !deployed.some(({ spec }) => spec.Name === Name))
  const sources = [...new Set(newServices.flatMap(listSources))]
  const nodes = sources.length === 0 ? [] : await findPaths(sources)

  const withData: DeployedService[] = []
  for (const spec of newServices) {
    for (const source of listSources(spec)) {
      const nodeIds = nodes.filter((node) => node.withData?.includes(source)).map((node) => node.nodeId)
      const [nodeId] = nodeIds
      if (nodeId === undefined || nodeIds.includes(managerId)) continue
      withData.push({ spec, nodeId, isRemoved: true, data: [] })
      break
    }
  }
  return withData
}

/** Returns the volumes and paths of a service's data, except those whose name is a template. */
function listSources(spec: ServiceSpec): string[] {
  const mounts = listDeployedDataMounts(spec).filter((mount) => !isTemplate(mount))
  return mounts.map(({ source }) => source)
}
