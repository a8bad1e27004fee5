// The steps of a deployment that check a stack against the swarm, and decide where and how its services run.
import { isNamedAfter } from '../model/access/access.js'
import { isPinnedToHost } from '../model/placement/pins.js'
import { siteSecrets } from '../model/services/sites.js'
import type { ServiceSpec } from '../model/spec/index.js'
import { call } from '../routes/call.js'
import { servicesWithFoundData } from '../compose/files/found-data.js'
import { placeBinds } from '../compose/files/place.js'
import { toServiceName } from '../compose/stack/adapt/swarm-names.js'
import { deployedDataMounts } from '../compose/stack/local-data.js'
import { bindFacts, withoutNodePaths } from './bind-facts.js'
import type { DeployContext } from './context.js'
import type { DeployStep } from './draft.js'
import { checkExistingVolumes } from './existing-volumes.js'
import { checkExternals } from './externals.js'
import { isDiscoverable, onOneHost, readsSocket, withoutDataPins } from './one-host.js'
import { proxyWarnings } from './proxies.js'

export const checkExternalObjects: DeployStep = async (_, { api, project, isDeployer }) => {
  if (!isDeployer) return checkExternals(api, project)
  const stack = project.model.name
  const { grants = [] } =
    (await call(api, 'GET /skep/v1/grants')).stacks.find((access) => access.stackName === stack) ?? {}
  return checkExternals(
    api,
    project,
    (kind, name) => !isNamedAfter(stack, name) && !grants.includes(`${kind}=${name}`),
  )
}

export const checkVolumes: DeployStep = async ({ services }, { api, project, current, managerId, warn }) => {
  const specs = { declared: services, deployed: current }
  for (const text of await checkExistingVolumes(api, project, specs, managerId)) warn(text)
}

export const keepOnOneHost: DeployStep = async ({ services }, context) => {
  const { known, managerId, isOneHost } = context
  const found = await servicesWithFoundData(services, managerId, planFiles(context))
  const placed = onOneHost(services, [...known.deployed, ...found], managerId)
  return isOneHost ? { ...placed, notes: [] } : placed
}

export const placeFiles: DeployStep = async (draft, context) => {
  const { paths, secrets, leaveData, ...placed } = await placeBinds(
    context.project,
    draft.services,
    planFiles(context),
    context.isOneHost,
  )
  return {
    ...placed,
    shipped: paths,
    secrets: [...draft.secrets, ...secrets],
    leaveData: [...draft.leaveData, ...leaveData],
  }
}

/** Drops the services that the user has not chosen, with the files and data nodes that only they have. */
export const selectServices: DeployStep = (draft, { project: { model }, options, current }) => {
  const { selected = Object.keys(model.services), recreated = [] } = options
  const includesService = (keys: readonly string[], name = '') =>
    keys.some((key) => toServiceName(model.name, key) === name)
  const services = draft.services.filter(({ Name }) => includesService(selected, Name))
  const [used, all] = [services.flatMap(filesUsedBy), draft.services.flatMap(filesUsedBy)]
  const isNeeded = ({ Name }: { readonly Name?: string }) => used.includes(Name) || !all.includes(Name)
  const forced = (spec: ServiceSpec) => {
    const { ForceUpdate = 0 } = current.find(({ Name }) => Name === spec.Name)?.TaskTemplate ?? {}
    return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: ForceUpdate + 1 } }
  }
  return {
    services: services.map((spec) => (includesService(recreated, spec.Name) ? forced(spec) : spec)),
    secrets: draft.secrets.filter(isNeeded),
    configs: draft.configs.filter(isNeeded),
    dataNodes: draft.dataNodes.filter(({ serviceName }) => includesService(selected, serviceName)),
    leaveData: draft.leaveData.filter(
      (mount) => options.leaveData?.includes(mount) || includesService(selected, mount.split(':')[0]),
    ),
  }
}

function filesUsedBy({ Labels, TaskTemplate: task }: ServiceSpec): readonly (string | undefined)[] {
  const { Configs = [], Secrets = [] } = task?.ContainerSpec ?? {}
  return [
    ...Configs.map(({ ConfigName }) => ConfigName),
    ...Secrets.map(({ SecretName }) => SecretName),
    ...siteSecrets(Labels).map(({ name }) => name),
  ]
}

export const warnOfOtherProxies: DeployStep = async ({ services }, { api, isOneHost }) => {
  if (isOneHost || !services.some((spec) => readsSocket(spec) || isDiscoverable(spec))) return {}
  const [all, networks] = await Promise.all([call(api, 'GET /services'), call(api, 'GET /networks')])
  const networkNames = new Map(networks.map(({ Id, Name }) => [Id, Name]))
  return {
    warnings: proxyWarnings(
      services,
      all.map(({ Spec }) => Spec),
      networkNames,
    ),
  }
}

export const tieByData: DeployStep = async (draft, context) => {
  const paths = draft.services
    .filter(isPinnedToHost)
    .flatMap(deployedDataMounts)
    .flatMap(({ type, source }) => (type === 'bind' ? source : []))
  const nodes = paths.length === 0 ? [] : await planFiles(context).findPaths(paths)
  const { services, dataNodes } = withoutDataPins(
    draft.services,
    nodes.flatMap(({ shared = [] }) => shared),
  )
  return { services, dataNodes: [...draft.dataNodes, ...dataNodes] }
}

function planFiles({ api, files, known, options, isDeployer, managerId }: DeployContext) {
  return {
    ...bindFacts(api, files, known, options.leaveData ?? []),
    ...(isDeployer && withoutNodePaths(api, managerId)),
  }
}
