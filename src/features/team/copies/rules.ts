// Says what the services of a stack copy may not have. Some settings could reach the original, and no copy may have
// them. Others are a way out, which only the seal forbids. `seal.ts` removes those that an application can do without.
import { posix } from 'node:path'
import { isNamedAfter, isSystemPath } from '../../../model/access/access.js'
import { affinityTerms } from '../../../model/labels/affinity.js'
import { hasPrivilegedHook, isHookLabel } from '../../../model/labels/hooks.js'
import { joinedNetworks } from '../../../model/networks/joined-networks.js'
import { containerNameLabel } from '../../../model/networks/network-labels.js'
import type { StackCopyTerms } from '../../../model/objects.js'
import { joinsOwnerNetwork, listSharedNamespaces } from '../../../model/services/sidecars.js'
import { getAuthSecret, isSite, listSitePrefixes } from '../../../model/services/sites.js'
import type { Mount, NetworkSpec, ServiceSpec } from '../../../model/spec/index.js'
import { getStackName } from '../../../model/stacks/stack.js'
import { argv, quoteCommand } from '../../../model/text/shell.js'
import { listSpecMounts, overlaps } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/store.js'
import { buildReservedHostTest, isHostOfThirdStack } from './hosts.js'

/** A stack copy, which the store may not have yet. `id` is the name of its stack. */
export type NamedTerms = StackCopyTerms & { readonly id: string }

/** A setting that a copy may not have. */
export interface Breach {
  /** The path of the field in the spec. */
  readonly field: string
  /** The setting and its remedy, as the rest of a sentence such as "a copy cannot …". */
  readonly text: string
  /** Set if only the seal forbids it. */
  readonly isOfSeal?: true
}

/** The engine sends the logs of other drivers to a server. */
export const isLocalLogDriver = (name = ''): boolean =>
  ['', 'json-file', 'local', 'journald', 'none'].includes(name)

/** Whether a label makes something happen on a schedule, or outside the copy. */
export const isScheduleLabel = (name: string): boolean =>
  /^skep\.(backup|cron|drill|failover)(\.|$)/.test(name)

/** Whether a label would affect other stacks, or claim a name or an address that the original has. */
export function isSharedLabel(copy: string, name: string, value: string): boolean {
  if (name === 'skep.affinity' || name === 'skep.anti-affinity')
    return !affinityTerms
      .parse(value)
      ?.every(({ selector }) => 'name' in selector && isNamedAfter(copy, selector.name))
  if (name === containerNameLabel) return !isNamedAfter(copy, value) && !value.startsWith(`${copy}-`)
  // A user's own proxy merges the labels of all stacks.
  return /^(traefik|caddy)/i.test(name)
}

/** The capabilities that give a container no control of its network, the kernel or the host's files. */
const harmlessCapability =
  /^(CAP_)?(AUDIT_WRITE|CHOWN|DAC_OVERRIDE|FOWNER|FSETID|IPC_LOCK|KILL|MKNOD|NET_BIND_SERVICE|NET_RAW|SET(FCAP|GID|PCAP|UID)|SYS_(CHROOT|NICE|PTRACE|RESOURCE))$/i

const containerField = 'TaskTemplate.ContainerSpec'

/** Lists the settings of a service that its copy may not have. */
export function listBreaches(view: View, copy: NamedTerms, spec: ServiceSpec): readonly Breach[] {
  const breaches = [
    ...listMountBreaches(view, copy, spec),
    ...listNetworkBreaches(view, copy, spec),
    ...listLabelBreaches(copy, spec),
    ...listSiteBreaches(view, copy, spec),
    ...listContainerBreaches(spec),
  ]
  return breaches.filter(({ isOfSeal }) => copy.isSealed || !isOfSeal)
}

function* listMountBreaches(view: View, copy: NamedTerms, spec: ServiceSpec): Generator<Breach> {
  for (const [index, mount] of (spec.TaskTemplate?.ContainerSpec?.Mounts ?? []).entries()) {
    const text = judgeMount(view, copy, mount)
    if (text !== undefined) yield { field: `${containerField}.Mounts[${index}]`, text }
  }
}

export function judgeMount(view: View, { id, original }: NamedTerms, mount: Mount): string | undefined {
  const { Source = '', ReadOnly = false } = mount
  const type = mount.Type?.toLowerCase() || 'bind'
  if (type === 'tmpfs' || type === 'image') return undefined
  if (type === 'volume') {
    if (Source !== '' && !isNamedAfter(id, Source))
      return `mount volume ${Source}, which is not its own: remove the volume's \`name\` and \`external\``
    const { Name: driver, Options = {} } = mount.VolumeOptions?.DriverConfig ?? {}
    const isPlain =
      (driver || 'local') === 'local' && (Object.keys(Options).length === 0 || Options['type'] === 'tmpfs')
    return isPlain
      ? undefined
      : `mount volume ${Source}, whose files may be the original's: remove its \`driver\` and \`driver_opts\``
  }
  if (type !== 'bind') return `mount the ${type} volume ${Source}: use a local volume`
  const source = posix.resolve('/', Source)
  // A read-only mount does not keep a program from connecting to a socket.
  if (isSystemPath(source) || source.endsWith('.sock') || source.includes('{{'))
    return `mount ${Source}, which leads to the host: remove that mount`
  if (!ReadOnly || mount.BindOptions?.ReadOnlyNonRecursive === true)
    return `write to ${Source} of the host: use a named volume, or add :ro`
  const written = view.services.by('stack', original).flatMap(({ spec }) => listSpecMounts(spec))
  const isLive = written.some((other) => !other.isReadOnly && overlaps(other, { type, source }))
  return isLive ? `mount ${Source}, to which ${original} writes: use a named volume` : undefined
}

export const describeForeignNetwork = (name = ''): string =>
  `join network ${name}, which is not its own: remove the network's \`name\` and \`external\`, or \`network_mode\``

function* listNetworkBreaches(view: View, { id }: NamedTerms, spec: ServiceSpec): Generator<Breach> {
  const field = 'TaskTemplate.Networks'
  const networks = joinedNetworks(spec).map(
    ({ Target }): NetworkSpec => view.networks.get(Target)?.spec ?? {},
  )
  for (const network of networks) {
    if (getStackName({ spec: network }) !== id) yield { field, text: describeForeignNetwork(network.Name) }
    else if (network.Driver !== 'overlay')
      yield { field, text: `join network ${network.Name}, which leads to the host's: remove its \`driver\`` }
    else if (network.Internal !== true || network.Attachable === true)
      yield {
        field,
        text: `join network ${network.Name}, which is attachable or not internal: use another`,
        isOfSeal: true,
      }
  }
  if (networks.length === 0 && !joinsOwnerNetwork(spec.Labels))
    yield { field, text: "use the host's default network: join one of the stack's", isOfSeal: true }
  if (spec.EndpointSpec?.Ports?.length)
    yield { field: 'EndpointSpec.Ports', text: 'publish a port: use the label skep.http', isOfSeal: true }
}

function* listLabelBreaches(
  { id }: NamedTerms,
  { Labels = {}, TaskTemplate }: ServiceSpec,
): Generator<Breach> {
  const ofLabel = (name: string, why: string) => ({
    field: `Labels[${name}]`,
    text: `have the label ${name}, which ${why}: remove it`,
  })
  for (const [name, value] of [Labels, TaskTemplate?.ContainerSpec?.Labels ?? {}].flatMap((labels) =>
    Object.entries(labels),
  )) {
    if (isSharedLabel(id, name, value)) yield ofLabel(name, 'affects other stacks')
    else if (reachesHost(name, value)) yield ofLabel(name, 'opens the host to the container')
    else if (isScheduleLabel(name)) yield { ...ofLabel(name, 'acts on a schedule'), isOfSeal: true }
  }
  for (const { label, name, isExternal } of listSharedNamespaces(Labels))
    if (isExternal || !isNamedAfter(id, name)) yield ofLabel(label, `joins ${name}`)
}

function reachesHost(name: string, value: string): boolean {
  if (isHookLabel(name)) return hasPrivilegedHook(value)
  if (name === 'skep.pid' || name === 'skep.ipc') return value === 'host'
  if (name === 'skep.privileged') return value !== 'false'
  return ['skep.api', 'skep.devices', 'skep.device-cgroup-rules', 'skep.http.proxy'].includes(name)
}

function* listSiteBreaches(
  view: View,
  { id, original }: NamedTerms,
  { Labels }: ServiceSpec,
): Generator<Breach> {
  if (!isSite(Labels)) return
  const field = 'Labels[skep.http]'
  const isReserved = buildReservedHostTest(view, id, original)
  for (const { host } of listSitePrefixes(Labels)) {
    if (isReserved(host))
      yield { field, text: `serve ${host}, which belongs to ${original}: choose another host name` }
    else if (isHostOfThirdStack(view, id, original, host)) {
      const grant = quoteCommand(argv('skep user grant', original, `host=${host}`))
      const remedy = `give the copy another name, or ask an administrator to run ${grant}`
      yield { field, text: `serve ${host}, which belongs to another stack: ${remedy}` }
    }
  }
  if (getAuthSecret(Labels) === undefined)
    yield { field, text: 'have a site without a password: add the label skep.http.auth', isOfSeal: true }
}

function* listContainerBreaches({ TaskTemplate: task }: ServiceSpec): Generator<Breach> {
  const driver = task?.LogDriver?.Name
  if (!isLocalLogDriver(driver))
    yield {
      field: 'TaskTemplate.LogDriver',
      text: `send its logs to ${driver}: remove the log driver`,
      isOfSeal: true,
    }
  for (const name of task?.ContainerSpec?.CapabilityAdd ?? [])
    if (!harmlessCapability.test(name))
      yield {
        field: `${containerField}.CapabilityAdd`,
        text: `have the capability ${name}: remove it`,
        isOfSeal: true,
      }
}
