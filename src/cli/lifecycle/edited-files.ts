import { existsSync } from 'node:fs'
import { relative, resolve } from 'node:path'
import { toArchive } from '../../compose/files/archives.js'
import { listBinds } from '../../compose/files/binds.js'
import type { Project } from '../../compose/project.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import { toStack } from '../../compose/stack/stack.js'
import { errorText } from '../../model/errors.js'
import type { ConfigSpec, SecretSpec, ServiceSpec } from '../../model/spec/index.js'
import { isVersionOf, getStackName } from '../../model/stacks/stack.js'
import { call, type Api } from '../../routes/call.js'
import { splitBuilds } from '../compose/builds/builds.js'
import { checkSources } from '../deploy/check-sources.js'
import { fetchDeployments, type Deployments } from '../deploy/history.js'
import { readPath } from '../deploy/read-path.js'
import { readIfThere } from '../files.js'
import { projectHere, expandToServices, type StackOrService } from '../names/index.js'
import { isUntouched, lagInGit, plannedName, withStoredFiles } from './checkout.js'
import { activeProject } from './select.js'

/** A file of the project, and the config or secret that carries it. */
interface ProjectFile {
  readonly kind: 'config' | 'secret'
  readonly spec: ConfigSpec & SecretSpec
  readonly path: string
}

/**
 * Gives services the edited files of this directory's project, as a restart does in Compose. All their settings stay as
 * they are deployed.
 * @param named the names on the command line, whose profiles become active.
 * @param applies false only warns of the files.
 * @returns false if an edit stays unapplied.
 */
export async function applyEditedFiles(
  api: Api,
  named: readonly string[],
  subjects: readonly StackOrService[],
  applies: boolean,
): Promise<boolean> {
  const stack = projectHere()?.stack
  const services = (stack === undefined ? [] : await expandToServices(api, subjects)).filter(
    (service) => getStackName(service) === stack && listConfigsAndSecrets(service.spec).length > 0,
  )
  const project = services.length === 0 ? undefined : projectIfValid(named)
  if (project === undefined) return true
  const { model, directory } = project
  const deployments = await fetchDeployments(api, model.name)
  const selected = Object.keys(model.services).filter((key) =>
    services.some(({ name }) => name === toServiceName(model.name, key)),
  )
  const { obstacle: leftOut } = checkSources(project, { deployments }, { selected })
  if (leftOut !== undefined && !applies) return true
  if (leftOut !== undefined) console.error(`! this restart applies no edited file, because ${leftOut}`)
  const files = listProjectFiles(project).filter((file) =>
    services.some(({ spec }) => findDeployedFile(spec, file)),
  )
  // Secrets cannot be read, but a plan says which name each file would get.
  const { changes } = await call(api, 'POST /skep/v1/stacks/{id}/specs/plan', {
    id: model.name,
    json: { services: [], ...byKind(files) },
  })
  const lag = await lagInGit(directory, deployments)
  const heldBack = await findHeldBack(api, model.name, deployments)
  let isComplete = true
  for (const { name: id, spec } of services) {
    const edited = files.filter((file) => {
      const copy = findDeployedFile(spec, file)
      if (copy === undefined || copy === plannedName(changes, file.kind, file.spec.Name)) return false
      const hasCopy = (spec: ServiceSpec) => spec.Name === id && findDeployedFile(spec, file) === copy
      const isOlder = isUntouched([resolve(directory, file.path)], deployments, hasCopy)
      if (leftOut !== undefined) {
        isComplete &&= isOlder
        return false
      }
      let obstacle = lag
      if (heldBack.includes(id)) obstacle = 'a failed deployment holds back its new release'
      if (!applies) obstacle = 'only a restart applies it'
      if (isOlder) obstacle = 'it is older'
      if (obstacle === undefined) return true
      console.error(
        `! ${id} keeps its deployed copy of ${file.path}. Yours differs, but ${obstacle}. To deploy this checkout, run 'skep deploy'`,
      )
      isComplete &&= isOlder
      return false
    })
    if (edited.length === 0) continue
    const { Spec, Version } = await call(api, 'GET /services/{id}', { id })
    const json = await withStoredFiles(api, Spec, byKind(edited), changes)
    await call(api, 'POST /services/{id}/update', { id, query: { version: Version.Index }, json })
    console.log(`${id} gets your ${edited.map(({ path }) => path).join(', ')}`)
  }
  return isComplete
}

/** Names the services that wait behind a failed deployment. An update would start their newest release all the same. */
async function findHeldBack(api: Api, name: string, deployments: Deployments): Promise<readonly string[]> {
  if (deployments.find(({ status }) => status)?.status !== 'failed') return []
  const { services } = await call(api, 'GET /skep/v1/status', { query: { name } })
  return services.filter(({ state }) => state === 'updating').map(({ serviceName }) => serviceName)
}

/** A laptop may lack the variables of CI, and must still be able to restart a service. */
function projectIfValid(named: readonly string[]): Project | undefined {
  try {
    return activeProject(named)
  } catch (error) {
    console.error(`! cannot look for edited files, so the deployed ones stay: ${errorText(error)}`)
    return undefined
  }
}

function findDeployedFile(service: ServiceSpec, { spec }: ProjectFile): string | undefined {
  return listConfigsAndSecrets(service).find((name) => name !== spec.Name && isVersionOf(name, spec.Name))
}

function byKind(files: readonly ProjectFile[]) {
  const specs = (kind: ProjectFile['kind']) => files.flatMap((file) => (file.kind === kind ? file.spec : []))
  return { configs: specs('config'), secrets: specs('secret') }
}

/** Returns the names of a service's configs and secrets. Those of a deployment have the form `NAME.HASH`. */
function listConfigsAndSecrets({ TaskTemplate: task }: ServiceSpec): readonly string[] {
  const { Configs = [], Secrets = [] } = task?.ContainerSpec ?? {}
  return [
    ...Configs.map((config) => config.ConfigName ?? ''),
    ...Secrets.map((config) => config.SecretName ?? ''),
  ]
}

function listProjectFiles(loaded: Project): readonly ProjectFile[] {
  const { project } = splitBuilds(loaded, existsSync)
  const { model, directory } = project
  const stack = toStack(project, readIfThere)
  const binds = listBinds(project, stack.services)
    .filter(({ written }) => written['x-origin'] !== undefined)
    .map((bind) => ({ ...bind, content: readPath(bind.source), isOutside: false }))
  const archives = binds
    .filter(({ mount, content }) => mount.ReadOnly && content.kind === 'entries')
    .map((bind) => ({ kind: 'secret', spec: toArchive(model.name, bind, binds), path: bind.name }) as const)
  const declared = (['config', 'secret'] as const).flatMap((kind) =>
    stack[`${kind}s`].flatMap((spec) => {
      const { file } = Object.values(model[`${kind}s`]).find(({ name }) => name === spec.Name) ?? {}
      return file === undefined ? [] : { kind, spec, path: relative(directory, file) }
    }),
  )
  return [
    ...new Map([...declared, ...archives].map((file) => [`${file.kind} ${file.spec.Name}`, file])).values(),
  ]
}
