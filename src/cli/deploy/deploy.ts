// The flow of `skep deploy` and `skep up`: select the services, build their images, prepare the specs with the steps in
// `src/deploy`, and apply them. A "deployer" is a user with the `deploy` role, who may not build on a manager's engine.
import { existsSync, realpathSync, statSync } from 'node:fs'
import { DaemonClient } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'
import { findEndpoint, dockerEnvironment, proxyVariables } from '../../client/endpoint.js'
import type { UserFiles } from '../../deploy/bind-facts.js'
import { errorText } from '../../model/errors.js'
import { ManagerImages, type BuiltImage } from '../../deploy/manager-images.js'
import { prepareStack } from '../../deploy/prepare.js'
import { describeVariables } from '../../deploy/variables.js'
import { fileIdentity } from '../../env/file-identity.js'
import { call } from '../../routes/call.js'
import { fetchCaller } from '../../deploy/caller.js'
import type { ServiceNote } from '../../compose/service-note.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import type { Stack } from '../../compose/stack/stack.js'
import { selectBuilds, splitBuilds, type ImageBuild } from '../compose/builds/builds.js'
import { withDefaultVariables } from '../compose/project.js'
import { editServices, selectServices } from '../compose/select.js'
import { readIfThere } from '../files.js'
import {
  applyStack,
  exitCodes,
  followReplicas,
  type ApplyOptions,
  specCalls,
  type StackCalls,
} from './apply.js'
import { Builder, isBuilt } from './builder.js'
import { checkSources, type SourceUse } from './check-sources.js'
import { findNewerReleases } from './deployed-images.js'
import { fetchHistory } from './history.js'
import { withNodePlatform } from './node-platform.js'
import { readPath } from './read-path.js'
import { withPosition } from './refusals.js'
import { pullHeaders } from './registry-headers.js'
import { flagWording } from './wording.js'
import { readGitMessage } from './git-message.js'
import { stepProgress } from './step-progress.js'
import { findUntracked } from './untracked-files.js'
import { env } from '../env.js'
import { getTarget } from '../target.js'
import { listNamedServices } from '../names/index.js'
import { setFailure } from '../outcome.js'

/** The flags of `skep deploy` and `skep up`. */
export interface DeployOptions extends ApplyOptions {
  /** The keys of the services to deploy. The other services are left unchanged. Default: all. */
  readonly services?: readonly string[]
  /** False leaves out the services that `services` depend on. */
  readonly deps?: boolean
  /** True builds every image, and false none. */
  readonly build?: boolean | undefined
  /** The Docker context in which a deployer builds. */
  readonly buildOn?: string
  readonly pull?: 'always' | 'missing' | 'never' | undefined
  readonly forceRecreate?: boolean
  readonly alwaysRecreateDeps?: boolean
  /** The keys of further services that get new containers. */
  readonly rerun?: readonly string[]
  /** The number of replicas, by the service's key. */
  readonly scale?: ReadonlyMap<string, number> | undefined
  readonly yes?: boolean
  /** Lets the command leave out files and profiles that the stack was deployed with. */
  readonly changeFiles?: boolean
  /** The variables that may lose their values, or get others than the stored ones. */
  readonly changeVariable?: readonly string[]
  /** As in Compose, reuses a built image until the user builds or pulls another. */
  readonly keepsImages?: boolean
}

const files: UserFiles = {
  readFile: readIfThere,
  read: readPath,
  realPath: (path) => (existsSync(path) ? realpathSync(path) : undefined),
  identityOf: fileIdentity,
  birthTimeMs: (path) => statSync(path).birthtimeMs,
  ownUid: process.getuid?.(),
}

/**
 * Prepares a project, shows the plan, applies it, and waits for the result.
 * @param apply if given, it is called with the prepared stack instead of `applyStack`.
 * @returns the exit code.
 * @throws {ComposeError | DaemonError} only if the stack has not changed.
 */
export async function deploy(
  api: DaemonClient,
  loaded: Project,
  options: DeployOptions,
  apply?: (calls: StackCalls, options: ApplyOptions, stack: Omit<Stack, 'unused'>) => Promise<number>,
): Promise<number> {
  const { services: named = [], scale = new Map<string, number>() } = options
  const { name, services } = loaded.model
  const selected = selectServices(loaded.model, named, options.deps !== false)
  // This throws if `--scale` names an unknown service.
  selectServices(loaded.model, [...scale.keys()], false)
  const recreated = selected.filter((key) => {
    if (options.rerun?.includes(key)) return true
    const isDependency = named.length > 0 && !named.includes(key)
    return isDependency ? options.alwaysRecreateDeps : options.forceRecreate
  })
  const leaveData = (options.leaveData ?? []).map((mount) =>
    mount.replace(/^[^:]+/, (key) => (Object.hasOwn(services, key) ? toServiceName(name, key) : key)),
  )
  const message = readGitMessage(loaded.directory)
  const isWhole = named.length === 0 && !options.keepsImages
  const [{ isDeployer, images, user, environment }, source, variables] = await Promise.all([
    getBuildEngine(api, options.buildOn),
    mustKeepSources(api, loaded, { ...options, selected, isWhole }),
    describeVariables(api, loaded, selected, options.changeVariable, (paths) =>
      findUntracked(loaded.directory, paths),
    ),
  ])
  const proxied = withDefaultVariables(loaded, proxyVariables(getTarget().variables))
  const flagged = withFlags(proxied, options)
  const { builds, project, keptImages, outdatedTags } = await chooseBuilds(
    api,
    flagged,
    selected,
    options,
    images,
  )
  const aimed = isDeployer ? await withNodePlatform(api, builds) : builds
  const builder =
    builds.length === 0
      ? undefined
      : new Builder(aimed, images, project.positions, environment, user.showStep)
  let isDeployed = false
  try {
    const { stack, draft } = await prepareStack({
      ...user,
      api,
      project,
      options: {
        ...options,
        leaveData,
        selected,
        recreated,
        variables: variables.fields,
        keptImages,
        pull: options.pull === 'always',
        storesLater: apply === undefined,
      },
      isDeployer,
      images,
      files,
      builder,
      wording: flagWording,
      warn: (text) => console.error(`! ${text}`),
    })
    const isSelected = ({ serviceName }: ServiceNote) => stack.untouched?.includes(serviceName) !== true
    // Do not prompt without a terminal, because Compose does not prompt either. The plan still shows its warning.
    const asks = scale.size > 0 && !options.yes && process.stdin.isTTY
    const warnings = [...describeIgnored(loaded), ...draft.warnings]
    const applyOptions = { ...options, ...draft, warnings, asks, notes: draft.notes.filter(isSelected) }
    const sources = [{ ...source, ...(variables.filled && { variables: variables.filled }) }]
    const calls = specCalls(api, name, { ...stack, sources }, applyOptions, await message)
    const code =
      apply === undefined
        ? await applyStack(api, name, calls, applyOptions)
        : await apply(calls, applyOptions, stack)
    isDeployed = !options.dryRun
    if (code !== 0 && code !== exitCodes.troubled) return code
    return (await awaitStores(images, draft.unstored)) || code
  } catch (error) {
    throw withPosition(error, project)
  } finally {
    // Image cleanup treats a tagged image as the user's own. So a build that was not deployed must lose its tag.
    if (!isDeployed) await builder?.restoreTags(outdatedTags)
  }
}

function describeIgnored({ model, inputs }: Project): readonly string[] {
  const names = inputs?.ignored.join(', ') ?? ''
  if (names === '') return []
  return [
    `${model.name} stores its variables, so your .env does not count for ${names}. To change one, use 'skep env set'`,
  ]
}

/**
 * Copies the built images to the swarm's image store, so that they survive a `docker image prune` on the manager.
 * @returns the exit code.
 */
async function awaitStores(images: ManagerImages, unstored: readonly BuiltImage[]): Promise<number> {
  try {
    for (const image of unstored) await images.store(image)
    return 0
  } catch (error) {
    // The stack has changed, so the error must not lead to exit code 1.
    const text = `${errorText(error)}. The swarm has no safe copy of it: fix the cause, and deploy again`
    console.error(`! ${text}`)
    setFailure(error, text)
    return exitCodes.troubled
  }
}

/**
 * Returns the files to record with the stack. @throws {Error} if the command omits a file or profile that the stack was
 * deployed with.
 */
async function mustKeepSources(
  api: DaemonClient,
  project: Project,
  options: SourceUse & Pick<DeployOptions, 'changeFiles'>,
) {
  const history = options.changeFiles ? { deployments: [] } : await fetchHistory(api, project.model.name)
  const { obstacle, source } = checkSources(project, history, options)
  if (obstacle === undefined) return source
  throw new Error(`${obstacle}\nNothing has changed. If you mean to change the files, add --change-files`)
}

/** Like `deploy`, but replaces and removes no service. It deploys the missing ones, and only starts the others. */
export async function deployMissing(api: DaemonClient, project: Project, options: DeployOptions) {
  const { model } = project
  const toName = (key: string) => toServiceName(model.name, key)
  const selected = selectServices(model, options.services ?? [], options.deps !== false)
  const deployed = await listNamedServices(api, selected.map(toName))
  const isDeployed = (key: string) => deployed.some(({ name }) => name === toName(key))
  if (!selected.every(isDeployed)) await mustKeepSources(api, project, { ...options, selected, prune: false })

  // Dependents come first, because a service waits only for the dependencies that start together with it.
  const countDependencies = (key: string) => selectServices(model, [key], true).length
  const missing: string[] = []
  const started: string[] = []
  for (const key of selected.toSorted((a, b) => countDependencies(b) - countDependencies(a))) {
    if (!isDeployed(key)) missing.push(key)
    else if (await startIfDown(api, toName(key))) started.push(toName(key))
  }

  // The deployment does not wait for dependencies that it leaves out, so wait for those here.
  const dependencies = selectServices(model, missing, true).map(toName)
  const startedDependencies = started.filter((name) => dependencies.includes(name))
  const startedOthers = started.filter((name) => !dependencies.includes(name))
  const code = await followReplicas(api, startedDependencies)
  if (missing.length === 0 || (code !== 0 && code !== exitCodes.troubled)) return code

  const deployCode = await deploy(api, project, { ...options, services: missing, deps: false, prune: false })
  if (deployCode !== 0) return deployCode
  const othersCode = await followReplicas(api, startedOthers)
  return othersCode !== 0 ? othersCode : code
}

/** Starts a service unless it runs. @returns whether the caller must wait for it to come up. */
async function startIfDown(api: DaemonClient, id: string): Promise<boolean> {
  // Check the state first: a deployer's service may depend on an administrator's service, which the deployer is not
  // allowed to start (e2e/cli/daily-work).
  const current = await call(api, 'GET /skep/v1/services/{id}', { id, query: { anyRelease: true } })
  const isRunning = current.services[0]?.state === 'converged'
  const { outcome } = isRunning ? current : await call(api, 'POST /skep/v1/services/{id}/start', { id })
  return outcome !== 'converged'
}

/** Writes `--scale` and `--pull` into the project. */
function withFlags(project: Project, { scale, pull = 'always' }: DeployOptions): Project {
  return editServices(project, ({ build }, key) => {
    const replicas = scale?.get(key)
    return {
      ...(replicas !== undefined && { scale: replicas }),
      ...(pull !== 'always' && build === undefined && { pull_policy: pull }),
    }
  })
}

/** Returns the builds to run, and the project in which the other services with a build use the image that exists. */
async function chooseBuilds(
  api: DaemonClient,
  whole: Project,
  selected: readonly string[],
  options: DeployOptions,
  images: ManagerImages,
) {
  // Compose looks for the files of a build only when it builds. Do the same for `skep up`, because many tutorials
  // provide a Compose file without its build context.
  const mustHaveFiles = options.build ?? !options.keepsImages
  const { builds: declared, project } = splitBuilds(whole, (path) => !mustHaveFiles || existsSync(path))
  const builds: ImageBuild[] = []
  const reused = new Set<string>()
  const wanted = selectBuilds(declared, project.model, selected)
  const newer = await findNewerReleases(api, project.model.name, wanted, images)
  const kept = new Map<string, string>()
  for (const build of wanted) {
    const { service, image } = build
    const release = newer.get(image)
    const mayReuse =
      options.keepsImages && whole.model.services[service]?.pull_policy !== 'build' && build.pull !== 'always'
    const reuses = options.build === false || mayReuse
    if (options.build) builds.push({ ...build, pull: 'never' })
    else if (reuses && release !== undefined) kept.set(service, release)
    else if (reuses && isBuilt(await images.find(image))) reused.add(service)
    else if (options.build !== false) builds.push(build)
  }
  if (reused.size > 0 && options.build === undefined)
    console.error(`! using the last build of ${[...reused].join(', ')}: to build again, add --build`)
  if (kept.size > 0 && options.build === undefined)
    console.error(`! using the deployed image of ${[...kept.keys()].join(', ')}: to build again, add --build`)
  return {
    builds,
    keptImages: [...kept.values()],
    outdatedTags: [...newer.keys()],
    project: editServices(project, (_, key) => (reused.has(key) ? { pull_policy: 'never' } : {})),
  }
}

/** Returns the engine on which the user builds: that of the manager, or a deployer's own. */
export async function getBuildEngine(api: DaemonClient, buildOn = 'default') {
  const isDeployer = (await fetchCaller(api)).role !== 'admin'
  const engine = isDeployer
    ? ownEngine(buildOn)
    : { api, environment: dockerEnvironment(getTarget().variables) }
  const user = { pullHeaders, showStep: stepProgress(env, process.stderr) }
  return { isDeployer, user, images: new ManagerImages(engine.api, user), environment: engine.environment }
}

/** Returns a client for the engine of a Docker context, and the variables that point the docker CLI at it. */
function ownEngine(context: string) {
  const variables = {
    ...process.env,
    DOCKER_HOST: undefined,
    DOCKER_TLS_VERIFY: undefined,
    DOCKER_CONTEXT: context,
  }
  const advice =
    'A deployer builds images on its own engine: start Docker on this machine, or name another context with --build-on'
  return { api: new DaemonClient(findEndpoint(variables), advice), environment: dockerEnvironment(variables) }
}
