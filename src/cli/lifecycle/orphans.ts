import { serviceNameOf } from '../../compose/stack/adapt/swarm-names.js'
import { oneOffLabel } from '../../model/one-off.js'
import { argv, inline } from '../../model/shell.js'
import { stackOf } from '../../model/stack.js'
import type { Api } from '../../routes/call.js'
import { declarationHere, listServices, loadHere, stackHere, type StackOrService } from '../names/index.js'

/**
 * Returns what a command without a name ends: this folder's stack, or only the services of its Compose file if the stack
 * has others. Like Compose, it spares those and warns, because they may come from a second file of the project.
 * @throws {Error} if it cannot tell, because the file does not load. It may include the others.
 */
export async function withoutOrphans(
  api: Api,
  command: 'skep down' | 'skep stop',
): Promise<readonly StackOrService[]> {
  const [stack, project] = [stackHere(), loadHere()]
  const keys = Object.keys({ ...project?.model.services, ...project?.inactive })
  const isDeclared = (name: string) =>
    keys.some((key) => serviceNameOf(stack, key) === name) ||
    declarationHere('services', name.slice(`${stack}_`.length)) !== undefined
  const deployed = (await listServices(api))
    .filter((service) => stackOf(service) === stack && service.spec.Labels?.[oneOffLabel] === undefined)
    .flatMap(({ spec }) => spec.Name ?? [])
  const orphans = deployed.filter((name) => !isDeclared(name))
  if (orphans.length === 0) return [{ kind: 'stack', name: stack }]
  const wayOut = `For the whole stack, run ${inline(argv(command, stack))}`
  if (project === undefined)
    throw new Error(
      `${orphans.join(', ')} may not belong to the Compose file, which does not load: 'skep deploy --dry-run' says why. ${wayOut}`,
    )
  console.error(`! skipping ${orphans.join(', ')}, which the Compose file does not list. ${wayOut}`)
  return deployed.filter((name) => !orphans.includes(name)).map((name) => ({ kind: 'service', name }))
}
