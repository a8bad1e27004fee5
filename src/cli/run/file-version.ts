// Implements `skep run SERVICE` for a name from the Compose file. As in Compose, the task then uses the definition in
// the local file, which may differ from the deployed service. The deployed service does not change.
import { join } from 'node:path'
import { isDeepStrictEqual } from 'node:util'
import { tolerating, type DaemonClient } from '../../client/daemon-client.js'
import type { Project } from '../../compose/project.js'
import { findNamespaceOwner, namespaceKeys } from '../../compose/stack/adapt/sidecars.js'
import { toServiceName } from '../../compose/stack/adapt/swarm-names.js'
import type { Stack } from '../../compose/stack/stack.js'
import type { Remarks } from '../../deploy/draft.js'
import type { ServiceSpec } from '../../model/spec/index.js'
import { endStates, listTasks, newestFirst } from '../../deploy/tasks.js'
import { call } from '../../routes/call.js'
import type { PlannedChange } from '../../routes/schema/types.js'
import { confirm } from '../ask.js'
import { changeTexts } from '../change-text.js'
import { locateHere } from '../compose/locate.js'
import { selectServices } from '../compose/select.js'
import { defaultTimeout, exitCodes } from '../deploy/apply.js'
import { deploy, deployMissing, type DeployOptions } from '../deploy/deploy.js'
import { fetchDeployments } from '../deploy/history.js'
import { isUntouched, describeGitLag, storeFiles } from '../lifecycle/checkout.js'
import type { KnownService } from '../names/resolve.js'
import { withStdoutOnStderr } from '../output.js'
import { startDeadline } from '../deploy/timeout.js'
import { listLostTags, withDeployedImage } from './deployed-tag.js'
import { describeImage } from './one-off.js'
import { listNamedServices } from '../names/index.js'

type Options = Pick<
  DeployOptions,
  'build' | 'pull' | 'deps' | 'withRegistryAuth' | 'changeFiles' | 'changeVariable'
> & {
  readonly yes: boolean
  /** The mounts of `--volume`, as `SERVICE:PATH`. They replace the service's data at those paths. */
  readonly replaced: readonly string[]
}

/** Deploys only the named services, as `skep up --no-deps --wait` does. */
const likeUp = {
  deps: false,
  keepsImages: true,
  until: 'serving',
  dryRun: false,
  prune: false,
  detach: false,
  timeout: defaultTimeout,
  format: 'text',
} as const

/**
 * Prepares the Compose file's version of a service and passes it to `run`. Before that, it starts the service's
 * dependencies, and creates the networks, configs and secrets that are missing.
 * @param run gets the file's version of the service, and returns the exit code.
 */
export async function withFileVersion(
  api: DaemonClient,
  project: Project,
  key: string,
  options: Options,
  run: (service: KnownService) => Promise<number>,
): Promise<number> {
  const { model } = project
  const getServiceName = (serviceKey: string) => toServiceName(model.name, serviceKey)
  const needed = selectServices(model, [key], options.deps !== false).filter(
    (dependency) => dependency !== key,
  )
  const services = await listNamedServices(api, [key, ...needed].map(getServiceName))
  const deployed = new Map(services.map((service) => [service.name, service]))
  const current = deployed.get(getServiceName(key))

  async function startDependencies(): Promise<void> {
    const code = await deployMissing(api, project, { ...options, ...likeUp, services: needed })
    if (code !== 0 && code !== exitCodes.troubled)
      throw new Error('a service that it depends on has not started. To run it anyway, add --no-deps')
    for (const dependency of needed)
      if (model.services[key]?.depends_on?.[dependency]?.condition === 'service_completed_successfully')
        await awaitCompletion(api, getServiceName(dependency))
  }

  // The swarm accepts a sidecar only with its owner, which may not be deployed yet.
  const owners = namespaceKeys.map(([namespace]) => findNamespaceOwner(model, key, namespace))
  const keys = [...new Set([key, ...owners])]
  const planOnly = { ...options, ...likeUp, services: keys, leaveData: options.replaced }
  let isPlanned = false
  const runPlanned: Parameters<typeof deploy>[3] = async (calls, remarks, stack) => {
    const { changes } = await calls.plan()
    isPlanned = true
    const spec = stack.services.find(({ Name }) => Name === getServiceName(key)) ?? {}
    const planned = changes.find(({ kind, name }) => kind === 'service' && name === spec.Name)
    const differs = announce(key, spec, planned, remarks)
    const isNew = differs || [key, ...needed].some((serviceKey) => !deployed.has(getServiceName(serviceKey)))
    if (isNew && !options.yes) await mustBeCurrent(api, project, spec, current?.spec)
    if (needed.length > 0) await withStdoutOnStderr(startDependencies)
    await createNetworks(api, stack.networks, changes)
    const placed = current === undefined ? constrainToDataNodes(spec, stack.dataNodes) : spec
    return run({ ...current, spec: await storeFiles(api, placed, stack, changes) })
  }

  return deploy(api, project, planOnly, runPlanned).catch(async (error: unknown) => {
    // A build would take the tag of the release.
    const lost = isPlanned || options.build ? [] : listLostTags(error, project)
    const released = lost.length > 0 ? await withDeployedImage(api, project, key) : undefined
    if (released === undefined) throw error
    console.error(`! using the deployed image, because your shell does not set ${lost.join(', ')}`)
    const changeVariable = [...(options.changeVariable ?? []), ...lost]
    return deploy(api, released, { ...planOnly, build: false, changeVariable }, runPlanned)
  })
}

/** Tells the user which version runs. @returns whether its container differs from the deployed one. */
function announce(
  key: string,
  spec: ServiceSpec,
  planned: PlannedChange | undefined,
  { shipped, warnings = [] }: Remarks,
): boolean {
  const changes = planned?.changes.filter(({ path }) => path.startsWith('TaskTemplate.ContainerSpec')) ?? []
  const news = changeTexts(changes, shipped)
  const contrast = news.length > 0 ? '. It differs from the deployed version:' : ''
  console.error(`Running ${key} as the Compose file has it, ${describeImage(spec)}${contrast}`)
  for (const text of news) console.error(`  ${text}`)
  for (const text of warnings) console.error(`! ${text}`)
  return news.length > 0
}

async function createNetworks(
  api: DaemonClient,
  networks: Stack['networks'],
  changes: readonly PlannedChange[],
): Promise<void> {
  const planned = changes.filter(({ kind, action }) => kind === 'network' && action === 'create')
  for (const { Name = '', Driver = 'overlay', ...rest } of networks)
    // The deployment of a dependency may have created it since the plan.
    if (planned.some(({ name }) => name === Name))
      await tolerating([409], call(api, 'POST /networks/create', { json: { ...rest, Name, Driver } }))
}

/** Puts a task on the node on which a first deployment would look for its data. */
function constrainToDataNodes(spec: ServiceSpec, dataNodes: Stack['dataNodes'] = []): ServiceSpec {
  const { Placement = {}, ...task } = spec.TaskTemplate ?? {}
  const Constraints = [
    ...(Placement.Constraints ?? []),
    ...dataNodes.map(({ nodeId }) => `node.id==${nodeId}`),
  ]
  return { ...spec, TaskTemplate: { ...task, Placement: { ...Placement, Constraints } } }
}

/** Polls until a job has completed. The swarm does that itself only if a deployed service depends on the job. */
async function awaitCompletion(api: DaemonClient, name: string): Promise<void> {
  for (const retries = startDeadline(); ; await retries.pause()) {
    const { Status } = newestFirst(await listTasks(api, { service: [name] }))[0] ?? {}
    if (Status?.State === 'complete') return
    if (Status === undefined || endStates.includes(Status.State))
      throw new Error(`${name} has not completed. To run without it, add --no-deps`)
  }
}

/**
 * Asks for confirmation if the user's checkout is older than the deployed version, because old code would then run on
 * newer data.
 */
async function mustBeCurrent(
  api: DaemonClient,
  { model, directory }: Project,
  wanted: ServiceSpec,
  current: ServiceSpec | undefined,
): Promise<void> {
  const deployments = await fetchDeployments(api, model.name)
  const summarizeRelease = ({ Name, TaskTemplate: task }: ServiceSpec = {}) => [
    Name,
    task?.ContainerSpec?.Image?.replace(/@.*/, ''),
    task?.ContainerSpec?.Env?.toSorted() ?? [],
  ]
  const matchesRelease = (spec?: ServiceSpec) => (other: ServiceSpec) =>
    isDeepStrictEqual(summarizeRelease(spec), summarizeRelease(other))
  const findFirstDeployment = (spec?: ServiceSpec) =>
    deployments.findLast(({ stack }) => stack.services.some(matchesRelease(spec)))?.number
  const wantedSince = findFirstDeployment(wanted)
  const currentSince = findFirstDeployment(current)
  const isEarlierRelease =
    wantedSince !== undefined && currentSince !== undefined && wantedSince < currentSince

  // If the user has edited the files since the last deployment, assume that they went back to the earlier version on
  // purpose.
  const { files, envFiles } = locateHere()
  const paths = [...files, ...envFiles, join(directory, '.env')]
  const isOutdated = isEarlierRelease && isUntouched(paths, deployments, matchesRelease(current))
  const lag = isOutdated
    ? `the file has the release of deployment ${wantedSince}, which a newer one has replaced`
    : await describeGitLag(directory, deployments)
  if (lag === undefined) return
  console.error(
    `! ${lag}. Update your checkout, or run the deployed version by its full name: ${wanted.Name}`,
  )
  await confirm('Run the older version anyway?')
}
