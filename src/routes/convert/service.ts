import { memoize } from '../../env/memoize.js'
import type { Endpoint, JobStatus, Service, UpdateStatus } from '../../model/objects.js'
import {
  canonicalize,
  EndpointSpecSchema,
  PortConfigSchema,
  ServiceSpecSchema,
  type PortConfig,
  type ServiceSpec,
} from '../../model/spec/index.js'
import { argv, quoteCommand } from '../../model/text/shell.js'
import { formatTime } from '../../model/text/time.js'
import { isPaused, isRollback, isUpdating } from '../../model/services/update-state.js'
import { getReleases } from '../../model/services/releases.js'
import type { ServiceResponse } from '../schema/types.js'
import { stringifyExact } from './json.js'
import { toMetaFields, omitEmpty, versionObject } from './meta.js'

/** Counts of a service's tasks, as `GET /services?status=true` shows them. */
export type ServiceStatus = NonNullable<ServiceResponse['ServiceStatus']>

/** Encodes a service as Docker's JSON. Shape: moby api/types/swarm/service.go. */
export const encodeService = memoize((service: Service) => Buffer.concat(encodeParts(service)))

/** Like `encodeService`, but includes the `ServiceStatus` field. */
export function encodeServiceWithStatus(service: Service, status: ServiceStatus): Buffer {
  const [before, after] = encodeParts(service)
  return Buffer.concat([before, Buffer.from(`,"ServiceStatus":${JSON.stringify(status)}`), after])
}

/** Encodes a service with `spec` in place of its stored spec, to show the spec with defaults filled in. */
export function encodeServiceWithSpec(service: Service, spec: ServiceSpec): Buffer {
  const shownSpec = { Name: service.spec.Name, ...canonicalize(ServiceSpecSchema, spec) }
  return Buffer.concat(encode({ ...service, spec: shownSpec }))
}

/**
 * Whether the Docker-compatible API omits the `UpdateStatus` of a paused update. It does so after the service was
 * scaled, because Docker's CLI would otherwise report the scaling as failed. (Docker itself clears the update status at
 * each write.) `/skep/v1` still reports the pause.
 */
export function hidesPause(service: Service): boolean {
  if (!isPaused(service)) return false
  const hasNoReplicas = service.spec.Mode?.Replicated?.Replicas === 0
  return service.updateStatus?.isScaled ?? hasNoReplicas
}

/**
 * Returns the update that the Docker-compatible API shows. A stopped service gets no tasks, and Docker's CLI would wait
 * for them forever unless the update is paused.
 */
function getShownUpdate(service: Service): UpdateStatus | undefined {
  const { updateStatus, isStopped, spec } = service
  if (hidesPause(service)) return undefined
  if (!isStopped || !isUpdating(service) || updateStatus === undefined) return updateStatus
  const start = quoteCommand(argv('skep start', spec.Name))
  return {
    ...updateStatus,
    state: isRollback(service) ? 'rollback_paused' : 'paused',
    message: `${updateStatus.message}; the service is stopped until you run ${start}`,
  }
}

/** A service's JSON, split at the position of the `ServiceStatus` field. */
const encodeParts = memoize(encode)

/** The spec needs no conversion, because src/manager/control stores it in canonical form. */
function encode(service: Service): readonly [before: Buffer, after: Buffer] {
  const update = getShownUpdate(service)
  const first = {
    ...toMetaFields(service),
    Spec: service.spec,
    ...omitEmpty({ PreviousSpec: getReleases(service).previous?.spec }),
    Endpoint: toEndpoint(service.endpoint),
    ...omitEmpty({ UpdateStatus: update && toUpdateStatus(update) }),
  }
  const before = stringifyExact(first).slice(0, -'}'.length)
  let after = '}'
  if (service.jobStatus !== undefined)
    after = `,"JobStatus":${stringifyExact(toJobStatus(service.jobStatus))}}`
  return [Buffer.from(before), Buffer.from(after)]
}

function toUpdateStatus({ state, startedAtMs, completedAtMs, message }: UpdateStatus): object {
  return {
    State: state,
    ...(startedAtMs !== undefined && { StartedAt: formatTime(startedAtMs) }),
    ...(completedAtMs !== undefined && { CompletedAt: formatTime(completedAtMs) }),
    ...omitEmpty({ Message: message }),
  }
}

function toJobStatus({ iteration, lastExecutionMs }: JobStatus): object {
  return { JobIteration: versionObject(iteration), LastExecution: formatTime(lastExecutionMs) }
}

export function toPorts(ports: readonly PortConfig[] | undefined): readonly object[] {
  return (ports ?? []).map((port) => canonicalize(PortConfigSchema, port))
}

/** Converts to Docker's `Endpoint`. The result is empty until the allocator has processed the service. */
function toEndpoint(endpoint: Endpoint | undefined): object {
  if (endpoint === undefined) return { Spec: {} }
  const VirtualIPs = endpoint.virtualIPs.map(({ networkId: NetworkID, addr: Addr }) =>
    omitEmpty({ NetworkID, Addr }),
  )
  return {
    Spec: canonicalize(EndpointSpecSchema, endpoint.spec),
    ...omitEmpty({ Ports: toPorts(endpoint.ports), VirtualIPs }),
  }
}
