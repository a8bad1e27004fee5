// The steps of a deployment that check a stack against the swarm, and decide where and how its services run.
// `prepare.ts` sets their order.
import { isNamedAfter } from '../model/access/access.js'
import { listFeaturesOfLabels } from '../model/cluster/cluster-version.js'
import { isPinnedToHost } from '../model/placement/pins.js'
import { siteSecrets } from '../model/services/sites.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { call } from '../routes/call.js'
import { findServicesWithData } from '../compose/files/found-data.js'
import { placeBinds } from '../compose/files/place.js'
import { objectPaths, pathOfRefusal } from '../compose/refusals.js'
import { toServiceName } from '../compose/stack/adapt/swarm-names.js'
import { listDeployedDataMounts } from '../compose/stack/local-data.js'
import { collectBindFacts, stubNodePathFacts } from './bind-facts.js'
import type { DeployContext } from './context.js'
import type { DeployStep } from './draft.js'
import { checkExistingVolumes } from './existing-volumes.js'
import { checkExternals } from './externals.js'
import { isDiscoverable, pinToOneHost, readsSocket, convertPinsToDataNodes } from './one-host.js'
import { findProxyWarnings } from './proxies.js'

export const checkExternalObjects: DeployStep = async (_, { api, project, isDeployer }) => {
  if (!isDeployer) return checkExternals(api, project)
  const stack = project.model.name
  const { stacks } = await call(api, 'GET /skep/v1/grants')
  const grants = stacks.find((access) => access.stackName === stack)?.grants ?? []
  // A user with the `deploy` role may use only the objects that are named after the stack, or granted to it.
  return checkExternals(
    api,
    project,
    (kind, name) => !isNamedAfter(stack, name) && !grants.includes(`${kind}=${name}`),
  )
}

export const checkVolumes: DeployStep = async ({ services }, { api, project, current, managerId, warn }) => {
  const specs = { declared: services, deployed: current }
  const warnings = await checkExistingVolumes(api, project, specs, managerId)
  for (const warning of warnings) warn(warning)
}

/** Pins services to one node if they assume a single host, as in Compose. See `pinToOneHost`. */
export const keepOnOneHost: DeployStep = async ({ services }, context) => {
  const { known, managerId, isOneHost } = context
  const withExistingData = await findServicesWithData(services, managerId, getBindFacts(context))
  const placed = pinToOneHost(services, [...known.deployed, ...withExistingData], managerId)
  return isOneHost ? { ...placed, notes: [] } : placed
}

/** Decides for each bind mount whether to send its files to the nodes, or to mount a node's path. See `placeBinds`. */
export const placeFiles: DeployStep = async (draft, context) => {
  const { paths, secrets, leaveData, ...placed } = await placeBinds(
    context.project,
    draft.services,
    getBindFacts(context),
    context.isOneHost,
  )
  return {
    ...placed,
    shipped: paths,
    secrets: [...draft.secrets, ...secrets],
    leaveData: [...draft.leaveData, ...leaveData],
  }
}

/** Drops the services that the user has not selected, along with their configs, secrets and data locations. */
export const selectServices: DeployStep = (draft, { project: { model }, options, current }) => {
  const { selected = Object.keys(model.services), recreated = [] } = options
  const toNames = (keys: readonly string[]) => new Set(keys.map((key) => toServiceName(model.name, key)))
  const selectedNames = toNames(selected)
  const recreatedNames = toNames(recreated)
  const isSelected = (name = '') => selectedNames.has(name)

  const services: ServiceSpec[] = []
  for (const spec of draft.services) {
    if (!isSelected(spec.Name)) continue
    services.push(recreatedNames.has(spec.Name ?? '') ? forceUpdate(spec, current) : spec)
  }

  // Keep a config or secret if a selected service uses it, or if no service does.
  const usedBySelected = services.flatMap(listUsedFiles)
  const usedByAny = draft.services.flatMap(listUsedFiles)
  const isNeeded = ({ Name }: { readonly Name?: string }) =>
    usedBySelected.includes(Name) || !usedByAny.includes(Name)

  const leaveData = draft.leaveData.filter((mount) => {
    const [serviceName] = mount.split(':')
    return isSelected(serviceName) || options.leaveData?.includes(mount)
  })
  return {
    services,
    secrets: draft.secrets.filter(isNeeded),
    configs: draft.configs.filter(isNeeded),
    dataNodes: draft.dataNodes.filter(({ serviceName }) => isSelected(serviceName)),
    leaveData,
  }
}

/** Makes the swarm replace a service's tasks, as `docker service update --force` does. */
function forceUpdate(spec: ServiceSpec, current: readonly ServiceSpec[]): ServiceSpec {
  const deployed = current.find(({ Name }) => Name === spec.Name)
  const count = deployed?.TaskTemplate?.ForceUpdate ?? 0
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: count + 1 } }
}

/** Returns the names of the configs and secrets that a service refers to. */
function listUsedFiles({ Labels, TaskTemplate: task }: ServiceSpec): readonly (string | undefined)[] {
  const { Configs = [], Secrets = [] } = task?.ContainerSpec ?? {}
  return [
    ...Configs.map(({ ConfigName }) => ConfigName),
    ...Secrets.map(({ SecretName }) => SecretName),
    ...siteSecrets(Labels).map(({ name }) => name),
  ]
}

export const warnOfOtherProxies: DeployStep = async ({ services }, { api, isOneHost }) => {
  if (isOneHost || !services.some((spec) => readsSocket(spec) || isDiscoverable(spec))) return {}
  const [deployed, networks] = await Promise.all([call(api, 'GET /services'), call(api, 'GET /networks')])
  const deployedSpecs = deployed.map(({ Spec }) => Spec)
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]))
  return { warnings: findProxyWarnings(services, deployedSpecs, networkNames) }
}

/**
 * Removes the constraint that `keepOnOneHost` has added from services with local data. The scheduler keeps such a
 * service with its data anyway, and without the constraint the data can move to another node.
 */
export const tieByData: DeployStep = async (draft, context) => {
  const dataMounts = draft.services.filter(isPinnedToHost).flatMap(listDeployedDataMounts)
  const bindPaths = dataMounts.filter(({ type }) => type === 'bind').map(({ source }) => source)
  const nodes = bindPaths.length === 0 ? [] : await getBindFacts(context).findPaths(bindPaths)
  const sharedPaths = nodes.flatMap(({ shared = [] }) => shared)
  const { services, dataNodes } = convertPinsToDataNodes(draft.services, sharedPaths)
  return { services, dataNodes: [...draft.dataNodes, ...dataNodes] }
}

function getBindFacts({ api, files, known, options, isDeployer, managerId }: DeployContext) {
  return {
    ...collectBindFacts(api, files, known, options.leaveData ?? []),
    ...(isDeployer && stubNodePathFacts(api, managerId)),
  }
}

/**
 * Refuses a key that the swarm's cluster version does not allow yet. A manager refuses it too, but an older one can only
 * call its label unknown.
 */
export const checkClusterVersion: DeployStep = async ({ services }, { api, project }) => {
  const needs = services.flatMap(({ Name: name = '', Labels = {} }) =>
    listFeaturesOfLabels(Labels).map((feature) => ({ name, ...feature })),
  )
  if (needs.length === 0) return
  const { clusterVersion } = (await call(api, 'GET /skep/v1/status')).versions
  const unmet = needs.find(({ since }) => since > clusterVersion)
  if (unmet === undefined) return
  const { name, since, labels: [label] = [] } = unmet
  const path = pathOfRefusal({ kind: 'service', name, field: `Labels[${label}]` }, objectPaths(project.model))
  throw project.positions.error(
    `needs cluster version ${since}, but the swarm has ${clusterVersion}; upgrade all managers with 'skep host upgrade'`,
    path ?? [],
  )
}
