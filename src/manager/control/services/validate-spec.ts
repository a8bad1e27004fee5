import { checkDiscovery } from '../../../model/services/discovery.js'
import { cronLabel, parseCronRules } from '../../../model/services/cron.js'
import { badSpec, badField } from '../../../model/errors.js'
import { formatLimit, limits } from '../../../model/limits.js'
import { checkServiceOrNetworkName } from '../../../model/validation/names.js'
import { findMountAt } from '../../../model/volumes/service-data.js'
import { isJob } from '../../../model/services/service-mode.js'
import { badLabel, checkHasNoSettings, checkLabels, readValidLabel } from '../../../model/labels/index.js'
import { publishAddrsOfPorts } from '../../../model/labels/publish-addr.js'
import { publishAddrLabel } from '../../../model/networks/network-labels.js'
import type { ServiceSpec, UpdateConfig, WithName } from '../../../model/spec/index.js'
import { checkSchedule } from '../../../model/services/schedule.js'
import { validateTaskSpec } from './validate-task.js'
import { validateSidecar } from '../sidecars.js'

const lastPort = 65535
/**
 * Maximum size of an endpoint spec, enough for about 8,000 ports. The allocator writes two copies of the port list into
 * a single Raft log entry, and that entry must fit in `maxEntryBytes`.
 */
const maxEndpointBytes = limits.endpointBytes.max

/**
 * Validates a normalised spec in Docker's order. Checks against other objects in the cluster come later.
 * @param before a stored spec whose misspelt labels may stay.
 * @throws {SwarmError} InvalidArgument; Unknown for a malformed constraint.
 * Behaviour: moby/swarmkit manager/controlapi/service.go, validateServiceSpec.
 */
export function validateServiceSpec(
  spec: ServiceSpec,
  before: ServiceSpec = {},
): asserts spec is WithName<ServiceSpec> {
  const task = spec.TaskTemplate ?? {}
  checkServiceOrNetworkName(spec.Name)
  validateTaskSpec(task)
  validateMode(spec)
  if (isJob(spec) && spec.UpdateConfig !== undefined) throw badSpec('Jobs may not have an update config')
  validateUpdateConfig('update', spec.UpdateConfig)
  // swarmkit accepts an invalid rollback config, and fails only when a rollback needs it.
  validateUpdateConfig('rollback', spec.RollbackConfig)
  validateEndpointSpec(spec)
  checkLabels('service', spec.Labels, before.Labels)
  checkPublishAddr(spec)
  checkLabels('container', task.ContainerSpec?.Labels, before.TaskTemplate?.ContainerSpec?.Labels)
  checkHasNoSettings('volume', collectVolumeLabels(spec), collectVolumeLabels(before))
  checkDiscovery(spec)
  validateCron(spec)
  validateSidecar(spec)
}

function collectVolumeLabels({ TaskTemplate: task }: ServiceSpec): Readonly<Record<string, string>> {
  const mounts = task?.ContainerSpec?.Mounts ?? []
  return Object.fromEntries(
    mounts.flatMap(({ VolumeOptions }) => Object.entries(VolumeOptions?.Labels ?? {})),
  )
}

/**
 * Refuses a `skep.publish-addr` label that tries to limit a host-mode port, because such a port is always open on all
 * of the host's addresses.
 */
function checkPublishAddr({ Labels, EndpointSpec: endpoint }: ServiceSpec): void {
  const entries = readValidLabel(Labels, publishAddrLabel) ?? []
  const ports = endpoint?.Ports ?? []
  const hasMeshPort = ports.some(({ PublishMode }) => PublishMode !== 'host')
  // If the service also has a routing mesh port, entries without a port number are meant for that port. So check only
  // the entries that name a port.
  const addressesOf = publishAddrsOfPorts(
    hasMeshPort ? entries.filter((entry) => /^\d.*=/.test(entry)) : entries,
  )
  for (const { PublishMode, PublishedPort = 0, TargetPort = 0, Protocol = 'tcp' } of ports) {
    const addresses = PublishMode === 'host' ? addressesOf(PublishedPort, TargetPort, Protocol) : []
    if (addresses.length === 0 || addresses.includes('0.0.0.0')) continue
    throw badLabel(
      publishAddrLabel,
      `the label ${publishAddrLabel} cannot limit port ${PublishedPort || TargetPort}, because a port in host mode is open at all addresses: remove the mode, and set skep.ingress=local`,
    )
  }
}

/**
 * Refuses to give a port another published number if `skep.publish-addr` limits only the old one, because the port would
 * open at all addresses.
 */
export function checkPortsStayLimited(spec: ServiceSpec, before: ServiceSpec): void {
  const label = spec.Labels?.[publishAddrLabel]
  if (label === undefined || label !== before.Labels?.[publishAddrLabel]) return
  const addressesOf = publishAddrsOfPorts(readValidLabel(spec.Labels, publishAddrLabel) ?? [])
  const groupTargets = ({ EndpointSpec: endpoint }: ServiceSpec) => {
    const targets = { open: new Set<string>(), limited: new Set<string>() }
    for (const { PublishedPort = 0, TargetPort = 0, Protocol = 'tcp' } of endpoint?.Ports ?? []) {
      const isOpen = addressesOf(PublishedPort, TargetPort, Protocol).length === 0
      targets[isOpen ? 'open' : 'limited'].add(`${TargetPort}/${Protocol}`)
    }
    return targets
  }
  const old = groupTargets(before)
  const next = groupTargets(spec)
  for (const target of next.open) {
    if (!old.limited.has(target) || old.open.has(target) || next.limited.has(target)) continue
    throw badLabel(
      publishAddrLabel,
      `port ${target} of the container would open at all addresses, because ${publishAddrLabel}=${label} limits only its old published port: change that label in the same update`,
    )
  }
}

/**
 * Refuses a new path in the label `skep.data` if no named volume or bind mount is there. The label marks the mounts
 * that a task must not start without, so a typo would silently leave the data unprotected.
 * @param before the service's current spec. A path may stay in the label after its mount was removed.
 */
export function checkDeclaredData(spec: ServiceSpec, before?: ServiceSpec): void {
  const known = ['all', ...(readValidLabel(before?.Labels, 'skep.data') ?? [])]
  for (const path of readValidLabel(spec.Labels, 'skep.data') ?? []) {
    if (known.includes(path) || findMountAt(spec, path)?.Source) continue
    throw badLabel(
      'skep.data',
      `label skep.data names ${path}, but the service has no named volume or bind mount there: write the mount's path in the container`,
    )
  }
}

function validateCron(spec: ServiceSpec): void {
  const rules = parseCronRules(spec.Labels)
  if (rules === undefined) return
  checkSchedule(rules)
  if (!isJob(spec))
    throw badLabel(cronLabel, `label ${cronLabel} needs a job: set the mode replicated-job or global-job`)
}

/** Rejects negative replica and job counts. The HTTP API rules them out, but other callers can pass any number. */
function validateMode({ Mode: mode }: ServiceSpec): void {
  if ((mode?.Replicated?.Replicas ?? 0) < 0) throw badSpec('Number of replicas must be non-negative')
  if ((mode?.ReplicatedJob?.MaxConcurrent ?? 0) < 0) {
    throw badSpec('Maximum concurrent jobs must not be negative')
  }
  if ((mode?.ReplicatedJob?.TotalCompletions ?? 0) < 0) {
    throw badSpec('Total completed jobs must not be negative')
  }
}

function validateUpdateConfig(kind: 'update' | 'rollback', config: UpdateConfig | undefined): void {
  const field = kind === 'update' ? 'UpdateConfig' : 'RollbackConfig'
  if ((config?.Delay ?? 0) < 0)
    throw badField(`${field}.Delay`, 'TaskSpec', `${kind}-delay cannot be negative`)
  if ((config?.Monitor ?? 0) < 0)
    throw badField(`${field}.Monitor`, 'TaskSpec', `${kind}-monitor cannot be negative`)
  const ratio = config?.MaxFailureRatio ?? 0
  if (ratio < 0 || ratio > 1) {
    throw badField(
      `${field}.MaxFailureRatio`,
      'TaskSpec',
      `${kind}-maxfailureratio cannot be less than 0 or bigger than 1`,
    )
  }
}

function validateEndpointSpec({ EndpointSpec: endpoint }: ServiceSpec): void {
  const seen = new Set<string>()
  if (Buffer.byteLength(JSON.stringify(endpoint ?? {})) > maxEndpointBytes) {
    throw badField(
      'EndpointSpec.Ports',
      'EndpointSpec',
      `${endpoint?.Ports?.length ?? 0} ports are too many for one service: the limit is ${formatLimit(limits.endpointBytes)} of JSON`,
    )
  }
  for (const port of endpoint?.Ports ?? []) {
    // The routing mesh balances over a virtual IP, which `dnsrr` services do not have.
    if (endpoint?.Mode === 'dnsrr' && port.PublishMode === 'ingress') {
      throw badField(
        'EndpointSpec.Ports',
        'EndpointSpec',
        "port published with ingress mode can't be used with dnsrr mode",
      )
    }
    for (const number of [port.TargetPort ?? 0, port.PublishedPort ?? 0]) {
      if (number > lastPort)
        throw badField(
          'EndpointSpec.Ports',
          'EndpointSpec',
          `invalid port ${number}: the last one is ${lastPort}`,
        )
    }
    if ((port.PublishedPort ?? 0) === 0) continue
    const key = `${port.PublishedPort}/${port.Protocol}`
    if (seen.has(key))
      throw badField('EndpointSpec.Ports', 'EndpointSpec', 'duplicate published ports provided')
    seen.add(key)
  }
}
