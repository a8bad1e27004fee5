import { Option } from 'commander'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { errorText } from '../../model/errors.js'
import type { Api } from '../../routes/call.js'
import { locateHere, NoComposeFile } from '../compose/locate.js'
import { loadProject, removesOrphans } from '../compose/project.js'
import { findSubject, NotDeployed, expandToServices, stackHere, type StackOrService } from '../names/index.js'

export const orphansOption = () =>
  new Option('--remove-orphans', 'Also take the services that the Compose file does not list').default(false)

/**
 * Returns what a command stops, starts or removes, each once. As in Compose, a service of the project that is not
 * deployed is no error, and no name means the project's active services.
 */
export async function select(
  api: Api,
  names: readonly string[],
  { removeOrphans = false, find = findSubject } = {},
): Promise<readonly StackOrService[]> {
  if (names.length === 0) return selectProject(api, removeOrphans)
  const found = await Promise.all(names.map((name) => find(api, name).catch(skipUndeployed)))
  const project = removeOrphans ? activeProject() : undefined
  const orphans =
    project === undefined
      ? []
      : (await listDeployedServices(api, project)).filter(({ role }) => role === 'orphan')
  return [
    ...new Map(
      [...found.flat(), ...orphans].map((subject) => [`${subject.kind} ${subject.name}`, subject]),
    ).values(),
  ]
}

/** Lists the services of a project's stack, with what its Compose file says of each. */
async function listDeployedServices(api: Api, { model, inactive }: Project) {
  const has = (services: object, name: string) =>
    Object.keys(services).some((key) => toServiceName(model.name, key) === name)
  const getRole = (name: string) =>
    has(model.services, name) ? 'active' : has(inactive, name) ? 'inactive' : 'orphan'
  const deployed = await expandToServices(api, [{ kind: 'stack', name: model.name }])
  return deployed.map(({ name }) => ({ kind: 'service', name, role: getRole(name) }) as const)
}

function skipUndeployed(error: unknown): readonly StackOrService[] {
  if (!(error instanceof NotDeployed)) throw error
  console.error(`! ${error.message}`)
  return []
}

/** Returns the stack, unless it has services of another file or of an inactive profile. */
async function selectProject(api: Api, removeOrphans: boolean): Promise<readonly StackOrService[]> {
  const [stack, project] = [stackHere(), activeProject()]
  if (project === undefined) return [{ kind: 'stack', name: stack }]
  const takesOrphans = removeOrphans || removesOrphans(project)
  const deployed = await listDeployedServices(api, project)
  const skipped = deployed
    .filter(({ role }) => role === 'inactive' || (role === 'orphan' && !takesOrphans))
    .map(({ name }) => name)
  if (skipped.length === 0) return [{ kind: 'stack', name: stack }]
  console.error(
    `! skipping ${skipped.join(', ')}, which the Compose file does not list in an active profile. For the whole stack, name it: ${stack}`,
  )
  return deployed.filter(({ name }) => !skipped.includes(name))
}

/**
 * Loads the project of this command, or returns undefined if there is no Compose file.
 * @param named the keys of services whose profiles become active.
 * @param override the content of a further Compose file, without variables.
 * @throws {Error} if the file does not load, because nobody can tell what belongs to it.
 */
export function activeProject(named: readonly string[] = [], override?: object): Project | undefined {
  try {
    const source = { ...locateHere(), named }
    if (override === undefined) return loadProject(source)
    const [file, text] = ['/the command line', JSON.stringify(override).replaceAll('$', '$$$$')]
    const readFile = (path: string) => (path === file ? Buffer.from(text) : source.readFile(path))
    const { inputs, ...project } = loadProject({ ...source, files: [...source.files, file], readFile })
    return { ...project, inputs: { ...inputs, files: source.files } }
  } catch (cause) {
    if (cause instanceof NoComposeFile) return undefined
    throw new Error(`${errorText(cause)}. A full name needs no Compose file: see 'skep ps'`, { cause })
  }
}
