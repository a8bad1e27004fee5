// Rewrites a stack for its deployment as a copy, so that the original's Compose file needs no change. It only makes
// specs acceptable: `admit.ts` is the guard.
import { createHash } from 'node:crypto'
import type { StackSpec } from '../../../manager/control/interface.js'
import { isNamedAfter } from '../../../model/access/access.js'
import { isSameTag } from '../../../model/images/image-reference.js'
import { usesLocalImage } from '../../../model/images/local-images.js'
import { containerNameLabel } from '../../../model/networks/network-labels.js'
import type { StackCopyTerms } from '../../../model/objects.js'
import { cronLabel } from '../../../model/services/cron.js'
import { joinsOwnerNetwork } from '../../../model/services/sidecars.js'
import {
  formatSiteUrl,
  getAuthSecret,
  getTlsSecret,
  isSite,
  parseRoutes,
} from '../../../model/services/sites.js'
import type { NetworkSpec, SecretSpec, ServiceSpec } from '../../../model/spec/index.js'
import { sealedNetworkLabel, toCopyHost, toCopyName } from '../../../model/stacks/stack-copies.js'
import { isVersionOf, stackLabel } from '../../../model/stacks/stack.js'
import { formatHumanDuration } from '../../../model/text/duration.js'
import { listDataMounts } from '../../../model/volumes/mount-kinds.js'
import type { View } from '../../../store/store.js'
import { createRefusal } from './admit.js'
import { buildReservedHostTest } from './hosts.js'
import {
  describeForeignNetwork,
  isLocalLogDriver,
  isScheduleLabel,
  isSharedLabel,
  type NamedTerms,
} from './rules.js'
import { withPassiveReplica } from '../../../model/services/active-passive.js'
import { standbyLabel } from '../../../model/services/standby.js'

interface Target extends NamedTerms {
  readonly view: View
  /** Whether the deployment creates the service. */
  readonly isNew: (spec: ServiceSpec) => boolean
}

type Rewrite = (spec: ServiceSpec, target: Target) => ServiceSpec

/** See `ManagerPart.adaptStack`. */
export function adaptToStackCopy(view: View, name: string, stack: StackSpec, asCopy?: StackCopyTerms) {
  const stored = view.stackCopies.get(name)
  const terms = asCopy ?? stored
  if (terms === undefined) return undefined
  const { original, isSealed } = terms
  const isNew = ({ Name = '' }: ServiceSpec) =>
    asCopy !== undefined || view.services.countBy('name', Name.toLowerCase()) === 0
  const target: Target = { id: name, original, isSealed, view, isNew }

  const rewrites = [
    dropSharedLabels,
    dropStandby,
    moveSites,
    keepOriginalImage,
    protectTimeZone,
    ...(isSealed ? [seal] : []),
  ]
  const services = stack.services.map((sent) =>
    rewrites.reduce((spec, rewrite) => rewrite(spec, target), sent),
  )
  const networks = listNetworks(name, stack.networks, services).map((network) =>
    adaptNetwork(network, target),
  )
  const usesPassword = ({ Labels }: ServiceSpec) =>
    isVersionOf(getAuthSecret(Labels) ?? '', getPasswordSecretName(name))
  const password = stored?.sitePassword
  const secrets = services.some(usesPassword) ? [buildPasswordSecret(name, password ?? '')] : []

  const notes = [
    isSealed
      ? `${name} is a sealed copy of ${original}: it has no way out, published port, schedule or backup`
      : `${name} is a copy of ${original} without a seal: it has a way out, runs its schedules, and Skep gives its sites no password`,
  ]
  if (stored?.lifetimeMs !== undefined)
    notes.push(
      `${name} is removed with its volumes ${formatHumanDuration(stored.lifetimeMs).toLowerCase()} after its last deployment`,
    )
  for (const spec of services) {
    const login = usesPassword(spec) && password ? ` with the user ${name} and the password ${password}` : ''
    const urls = parseRoutes(spec.Labels).map((route) => formatSiteUrl(route, spec.Labels))
    if (urls.length > 0) notes.push(`${spec.Name}: serves ${urls.join(', ')}${login}`)
  }
  return { stack: { ...stack, services, networks, secrets: [...stack.secrets, ...secrets] }, notes }
}

const getPasswordSecretName = (copy: string) => `${copy}_skep-password`
const getDefaultNetworkName = (copy: string) => `${copy}_default`

/** The password is random and long, so the fast hash is safe. */
function buildPasswordSecret(copy: string, password: string): SecretSpec {
  const line = `${copy}:{SHA}${createHash('sha1').update(password).digest('base64')}\n`
  return {
    Name: getPasswordSecretName(copy),
    Labels: { [stackLabel]: copy },
    Data: Buffer.from(line).toString('base64'),
  }
}

/** Adds the default network if only the seal has put a service there. */
function listNetworks(
  copy: string,
  declared: readonly NetworkSpec[],
  services: readonly ServiceSpec[],
): readonly NetworkSpec[] {
  const Name = getDefaultNetworkName(copy)
  const isUsed = services.some(({ TaskTemplate }) =>
    TaskTemplate?.Networks?.some(({ Target }) => Target === Name),
  )
  if (!isUsed || declared.some((network) => network.Name === Name)) return declared
  return [...declared, { Name, Driver: 'overlay', Labels: { [stackLabel]: copy } }]
}

/** The original has the fixed subnets, so a copy gets others. */
function adaptNetwork({ IPAM: _subnets, ...network }: NetworkSpec, target: Target): NetworkSpec {
  if (!isNamedAfter(target.id, network.Name ?? ''))
    throw createRefusal(target, [{ field: 'Name', text: describeForeignNetwork(network.Name) }])
  if (!target.isSealed) return network
  return {
    ...network,
    Internal: true,
    Attachable: false,
    Labels: { ...network.Labels, [sealedNetworkLabel]: 'true' },
  }
}

function withoutLabels(labels: ServiceSpec['Labels'], isDropped: (name: string, value: string) => boolean) {
  return Object.fromEntries(Object.entries(labels ?? {}).filter(([name, value]) => !isDropped(name, value)))
}

/** A `container_name` remains as a DNS name in the copy's own networks, because the application may call it. */
const dropSharedLabels: Rewrite = (spec, { id }) => {
  const { Name = '', TaskTemplate: task = {} } = spec
  const isShared = (name: string, value: string) => isSharedLabel(id, name, value)
  const Labels = withoutLabels(spec.Labels, (name, value) => name === 'skep.ip' || isShared(name, value))
  const ContainerSpec = { ...task.ContainerSpec, Labels: withoutLabels(task.ContainerSpec?.Labels, isShared) }
  const alias = spec.Labels?.[containerNameLabel]
  if (alias === undefined || containerNameLabel in Labels)
    return { ...spec, Labels, TaskTemplate: { ...task, ContainerSpec } }
  const Networks = (task.Networks ?? []).map((network) => ({
    ...network,
    Aliases: [...new Set([...(network.Aliases ?? []), alias])],
  }))
  return {
    ...spec,
    Labels: { ...Labels, [containerNameLabel]: `${id}-${Name.slice(id.length + 1)}-1` },
    TaskTemplate: { ...task, ContainerSpec, Networks },
  }
}

const moveSites: Rewrite = (spec, { view, id, original }) => {
  if (!isSite(spec.Labels)) return spec
  const isReserved = buildReservedHostTest(view, id, original)
  const move = (host: string) => (isReserved(host.toLowerCase()) ? toCopyHost(id, host) : host)
  const Labels = { ...spec.Labels }
  for (const name of ['skep.http', 'skep.http.redirect']) {
    const value = Labels[name]
    if (value !== undefined)
      Labels[name] = value
        .split(',')
        .map((item) => item.replace(/[^\s:/]+/, move))
        .join()
  }
  // The certificate is for the original's names.
  const dropsCertificate =
    getTlsSecret(Labels) !== undefined && Labels['skep.http'] !== spec.Labels?.['skep.http']
  return { ...spec, Labels: withoutLabels(Labels, (name) => dropsCertificate && name === 'skep.http.tls') }
}

/** The tag may have moved to a version that cannot read the data, and a deployment of the original would not follow it. */
const keepOriginalImage: Rewrite = (spec, { view, id, original, isNew }) => {
  if (!isNew(spec) || usesLocalImage(spec.Labels) || listDataMounts(spec).length === 0) return spec
  const [namesake] = view.services.by('name', toCopyName(original, id, spec.Name ?? '').toLowerCase())
  const { TaskTemplate: task = {} } = spec
  const Image = namesake?.spec.TaskTemplate?.ContainerSpec?.Image ?? ''
  if (usesLocalImage(namesake?.spec.Labels) || !Image.includes('@')) return spec
  if (!isSameTag(task.ContainerSpec?.Image ?? '', Image)) return spec
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task.ContainerSpec, Image } } }
}

/** Compose files often mount the host's time zone without `:ro`, although nothing writes to it. */
export const isTimeZoneFile = (path = ''): boolean => ['/etc/localtime', '/etc/timezone'].includes(path)

const protectTimeZone: Rewrite = (spec) => {
  const { TaskTemplate: task = {} } = spec
  const Mounts = (task.ContainerSpec?.Mounts ?? []).map((mount) =>
    isTimeZoneFile(mount.Source) ? { ...mount, ReadOnly: true } : mount,
  )
  return { ...spec, TaskTemplate: { ...task, ContainerSpec: { ...task.ContainerSpec, Mounts } } }
}

const seal: Rewrite = (spec, { id, isNew }) => {
  const { LogDriver, ...task } = spec.TaskTemplate ?? {}
  // `dropSchedule` needs a new cron job to be created as one.
  const keepsCron = (name: string) => isNew(spec) && name.startsWith(cronLabel)
  const Labels = withoutLabels(spec.Labels, (name) => isScheduleLabel(name) && !keepsCron(name))
  const needsNetwork = !task.Networks?.length && !joinsOwnerNetwork(Labels)
  return {
    ...spec,
    Labels: {
      ...(isSite(Labels) && { 'skep.http.auth': `secret:${getPasswordSecretName(id)}` }),
      ...withoutLabels(Labels, (name) => name === 'skep.publish-addr'),
    },
    EndpointSpec: { ...spec.EndpointSpec, Ports: [] },
    TaskTemplate: {
      ...task,
      ...(LogDriver !== undefined && isLocalLogDriver(LogDriver.Name) && { LogDriver }),
      ...(needsNetwork && { Networks: [{ Target: getDefaultNetworkName(id) }] }),
    },
  }
}

/** A copy gets one replica's backup, and its writes need no protection. */
const dropStandby: Rewrite = (spec) =>
  withPassiveReplica({ ...spec, Labels: withoutLabels(spec.Labels, (name) => name === standbyLabel) }, spec)
