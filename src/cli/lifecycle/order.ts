import { getStackName } from '../../model/stacks/stack.js'
import type { Api } from '../../routes/call.js'
import { type StackOrService, listNamedServices } from '../names/index.js'
import { fetchDeployments } from '../deploy/history.js'

/**
 * Puts each service before those that it depends on, and stacks last. The swarm keeps the order of `depends_on` only
 * if it hears of `web` before `db`: a stopped `db` then waits for `web` to end, and a started `web` waits for `db`.
 */
export async function dependentsFirst<S extends StackOrService>(
  api: Api,
  subjects: readonly S[],
): Promise<readonly S[]> {
  const services = subjects.flatMap(({ kind, name }) => (kind === 'service' ? name : []))
  const dependencies = services.length < 2 ? [] : await deployedDependencies(api, services)
  // A service reaches all that its dependencies reach, and more.
  const reach = ({ kind, name }: StackOrService) => {
    const reached = new Set(kind === 'service' ? [name] : [])
    for (const name of reached)
      for (const { serviceName, dependsOn = '' } of dependencies)
        if (serviceName === name) reached.add(dependsOn)
    return reached.size
  }
  return subjects.toSorted((a, b) => reach(b) - reach(a))
}

async function deployedDependencies(api: Api, names: readonly string[]) {
  const named = await listNamedServices(api, names)
  const stacks = new Set(named.flatMap((service) => getStackName(service) ?? []))
  const histories = await Promise.all([...stacks].map((id) => fetchDeployments(api, id)))
  return histories.flatMap(([latest]) => latest?.stack.dependencies ?? [])
}
