// Skep and Docker's swarm run the same services.
import type { DockerCli } from '../../test/lib/clients/docker-cli.js'
import { database, environmentOf, type Orchestrator, type Release } from './orchestrator.js'

export interface SwarmOrchestrator extends Orchestrator {
  /** The CLI of the first manager. */
  docker(): DockerCli
  /** The flags that put a service into the network `data`, where the others find it by name. */
  readonly dataFlags: string
}

/** The top-level networks of a Compose file with `webService`. */
export const networksOf = ({ usesDatabase }: Release) => (usesDatabase ? { data: { external: true } } : {})

/** Returns the site's service for a Compose file. */
export function webService(release: Release, labels: readonly string[]) {
  const monitor = release.isBroken ? '5s' : '3s'
  const update_config = { parallelism: 1, order: 'start-first', monitor, failure_action: 'rollback' }
  return {
    image: 'shop',
    environment: { ...environmentOf(release), ...(release.usesDatabase && { DATABASE: 'db:5432' }) },
    ...(release.usesDatabase && { networks: ['default', 'data'] }),
    deploy: { replicas: release.replicas, update_config, restart_policy: { delay: '0s' }, labels },
  }
}

/** Lists the host names of the nodes in order, and tells which one leads. */
async function listNodes(docker: DockerCli) {
  const lines = await docker.ok('node ls --format {{.Hostname}},{{.ManagerStatus}}')
  return lines
    .trim()
    .split('\n')
    .map((line) => ({ name: line.split(',')[0], leads: line.endsWith(',Leader') }))
}

export async function leaderNumber(docker: DockerCli): Promise<number> {
  return (await listNodes(docker)).findIndex(({ leads }) => leads) + 1
}

/** Creates the service `db` on one host. The others get the label of its constraint afterwards. */
export async function createDatabase(
  docker: DockerCli,
  hostNumber: number,
  dataFlags: string,
): Promise<void> {
  await docker.ok('network create --driver overlay data')
  const nodes = await listNodes(docker)
  await docker.ok(`node update --label-add db=yes ${nodes[hostNumber - 1]?.name}`)
  const flags = [
    '--quiet --name db --no-resolve-image --constraint node.labels.db==yes --restart-delay 0s --update-monitor 1s',
    dataFlags,
    `--mount source=db,target=${database.directory}`,
    ...Object.entries(database.environment).map(([name, value]) => `--env ${name}=${value}`),
  ]
  await docker.ok(`service create ${flags.join(' ')} postgres`)
  for (const { name } of nodes) await docker.ok(`node update --label-add db=yes ${name}`)
}
