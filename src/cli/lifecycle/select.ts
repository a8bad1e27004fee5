// Decides which stacks and services a command such as `skep stop` or `skep down` acts on. As in Compose, an "orphan" is
// a deployed service of the stack that the Compose file no longer lists.
import { Option } from 'commander'
import type { ServiceModel } from '../../compose/keys/types.js'
import type { Project } from '../../compose/project.js'
import { toServiceNames } from '../../compose/stack/adapt/swarm-names.js'
import { errorText } from '../../model/errors.js'
import { preStartHashLabel } from '../../model/stacks/container-names.js'
import { preStartLabel } from '../../model/stacks/pre-start.js'
import type { Api } from '../../routes/call.js'
import { locateHere, NoComposeFile } from '../compose/locate.js'
import type { Outline } from '../compose/outline.js'
import { ComposeError } from '../../compose/positions.js'
import { connect } from '../target.js'
import { loadProject, removesOrphans, withStoredVariables } from '../compose/project.js'
import {
  findSubject,
  NotDeployed,
  expandToServices,
  getCurrentStack,
  listServices,
  type StackOrService,
} from '../names/index.js'

export const orphansOption = () =>
  new Option('--remove-orphans', 'Also take the services that the Compose file does not list').default(false)

/**
 * Resolves the arguments of a command that stops, starts or removes services, and drops duplicates. As in Compose, it
 * skips a service of the project that is not deployed, and no arguments mean all active services of the project.
 * @param options.load loads that project, if there are no names.
 */
export async function select(
  api: Api,
  names: readonly string[],
  { removeOrphans = false, find = findSubject, load = () => loadOutline('services') } = {},
): Promise<readonly StackOrService[]> {
  if (names.length === 0) return selectProject(api, removeOrphans, load)
  const named = await Promise.all(names.map((name) => find(api, name).catch(skipUndeployed)))
  const subjects = named.flat()

  const project = removeOrphans ? await loadOutline('services') : undefined
  if (project !== undefined) {
    const deployed = await listDeployedServices(api, project)
    subjects.push(...deployed.filter(({ role }) => role === 'orphan'))
  }

  const unique = new Map(subjects.map((subject) => [`${subject.kind} ${subject.name}`, subject]))
  return [...unique.values()]
}

/** Adds the jobs of the services' `pre_start` hooks, which are removed with them. */
export async function withPreStartJobs(api: Api, subjects: readonly StackOrService[]) {
  const services = await expandToServices(
    api,
    subjects.filter(({ kind }) => kind === 'service'),
  )
  const withHooks = services.filter(
    ({ spec }) => spec.TaskTemplate?.ContainerSpec?.Labels?.[preStartHashLabel],
  )
  const result = [...subjects]
  for (const { name } of withHooks) {
    for (const job of await listServices(api, { label: [`${preStartLabel}=${name}`] }))
      if (!result.some((other) => other.name === job.name)) result.push({ kind: 'service', name: job.name })
  }
  return result
}

async function listDeployedServices(api: Api, project: Project) {
  const deployed = await expandToServices(api, [{ kind: 'stack', name: project.model.name }])
  return deployed.map(
    ({ name }) => ({ kind: 'service', name, role: classifyService(name, project) }) as const,
  )
}

/** Says whether the Compose file has a service in an active profile, in an inactive one, or not at all. */
function classifyService(name: string, { model, inactive }: Project): 'active' | 'inactive' | 'orphan' {
  const isThisService = ([key, service]: [string, ServiceModel]) =>
    toServiceNames(model.name, key, service).includes(name)
  if (Object.entries(model.services).some(isThisService)) return 'active'
  if (Object.entries(inactive).some(isThisService)) return 'inactive'
  return 'orphan'
}

function skipUndeployed(error: unknown): readonly StackOrService[] {
  if (!(error instanceof NotDeployed)) throw error
  console.error(`! ${error.message}`)
  return []
}

/** Selects the whole stack. If it has orphans or services of an inactive profile, selects only the other services. */
async function selectProject(
  api: Api,
  removeOrphans: boolean,
  load: () => Promise<Project | undefined>,
): Promise<readonly StackOrService[]> {
  const stack = getCurrentStack()
  const project = await load()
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
 * @param override the content of an additional Compose file. Variables in it are not interpolated.
 * @throws {Error} if the Compose file is invalid, because the project's services are then unknown.
 */
export async function loadActiveProject(
  named: readonly string[] = [],
  override?: object,
  outline?: Outline,
): Promise<Project | undefined> {
  try {
    const source = await withStoredVariables(connect(), { ...locateHere(), named, outline })
    if (override === undefined) return loadProject(source)

    const file = '/the command line'
    // Doubles each `$`, which is Compose's escape. In a replacement string, `$$` stands for one `$`.
    const text = JSON.stringify(override).replaceAll('$', '$$$$')
    const readFile = (path: string) => (path === file ? Buffer.from(text) : source.readFile(path))
    const { inputs, ...project } = loadProject({ ...source, files: [...source.files, file], readFile })
    return { ...project, inputs: { ...inputs, files: source.files } }
  } catch (cause) {
    if (cause instanceof NoComposeFile) return undefined
    if (!(cause instanceof ComposeError)) throw cause
    throw new Error(`${errorText(cause)}. A full name needs no Compose file: see 'skep ps'`, { cause })
  }
}

/** Like `loadActiveProject`, but reads only what a stop or a removal needs. */
export function loadOutline(outline: Outline, named: readonly string[] = []): Promise<Project | undefined> {
  return loadActiveProject(named, undefined, outline)
}
