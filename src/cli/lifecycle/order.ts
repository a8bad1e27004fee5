import { getStackName } from '../../model/stacks/stack.js'
import type { Api } from '../../routes/call.js'
import { type StackOrService, listNamedServices } from '../names/index.js'
import { fetchDeployments } from '../deploy/history.js'

/**
 * Puts each service before those that it depends on, and stacks last. The swarm keeps the order of `depends_on` only
 * if it gets the request for `web` before that for `db`. Then `db` stops after `web`, and `web` starts after `db`.
 */
export async function sortDependentsFirst<S extends StackOrService>(
  api: Api,
  subjects: readonly S[],
): Promise<readonly S[]> {
  const services = subjects.filter(({ kind }) => kind === 'service').map(({ name }) => name)
  const dependencies = services.length < 2 ? [] : await deployedDependencies(api, services)

  // Counts a service and all its direct and indirect dependencies. A dependent always gets a higher count.
  const countReachable = ({ kind, name }: StackOrService) => {
    if (kind !== 'service') return 0
    const reached = new Set([name])
    for (const current of reached) {
      for (const { serviceName, dependsOn = '' } of dependencies) {
        if (serviceName === current) reached.add(dependsOn)
      }
    }
    return reached.size
  }
  return subjects.toSorted((a, b) => countReachable(b) - countReachable(a))
}

async function deployedDependencies(api: Api, names: readonly string[]) {
  const named = await listNamedServices(api, names)
  const stacks = new Set(named.flatMap((service) => getStackName(service) ?? []))
  const histories = await Promise.all([...stacks].map((id) => fetchDeployments(api, id)))
  return histories.flatMap(([latest]) => latest?.stack.dependencies ?? [])
}
