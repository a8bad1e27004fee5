// Converts Docker's services and tasks to Skep's objects, for `skep migrate`.

import { isDeepStrictEqual } from 'node:util'
import { groupBy } from '../../env/group-by.js'
import { scheduleJob } from '../../manager/control/services/cron.js'
import { normaliseServiceSpec } from '../../manager/control/services/normalise.js'
import { joinedNetworks } from '../../model/networks/joined-networks.js'
import { hasLocalMounts } from '../../model/volumes/local-volumes.js'
import type { Revision, Service, Task, TaskStatus } from '../../model/objects.js'
import { parseTaskState, TaskState } from '../../model/tasks/task-state.js'
import { parseTime } from '../../model/text/time.js'
import type { UpdateState } from '../../model/services/update-state.js'
import { getReleases } from '../../model/services/releases.js'
import type { NewObject } from '../../store/action.js'
import type { HiddenData } from '../docker-state/raft-data.js'
import type { Inventories } from '../protocol.js'
import { byAge, type ApiService, type ApiTask, type SwarmObjects } from '../swarm-objects.js'
import { createContainerLookup } from './placements.js'
import { hasIpv6 } from './networks.js'

/**
 * Placeholder spec versions for imported services, because Docker's API does not expose the real ones. A later update
 * always gets a higher version, because it uses the Raft log index.
 */
const specVersions = { previous: 0, current: 1 }

/** Converts a Docker object's ID and timestamps to Skep's format. */
export const convertMeta = ({
  ID,
  CreatedAt,
  UpdatedAt,
}: Pick<ApiTask, 'ID' | 'CreatedAt' | 'UpdatedAt'>) => ({
  id: ID,
  createdAtMs: parseTime(CreatedAt) ?? 0,
  updatedAtMs: parseTime(UpdatedAt) ?? 0,
})

export function importService(service: ApiService, { logins }: HiddenData): NewObject<Service> {
  const { Spec, PreviousSpec, Endpoint = {}, UpdateStatus, JobStatus } = service
  const { current = '', previous = '' } = logins.get(service.ID) ?? {}
  const { Name = '' } = Spec
  const spec = { Name, ...normaliseServiceSpec(Spec) }
  return {
    ...convertMeta(service),
    spec,
    specVersion: specVersions.current,
    ...(PreviousSpec !== undefined && {
      previousSpec: { Name, ...normaliseServiceSpec(PreviousSpec) },
      previousSpecVersion: specVersions.previous,
    }),
    ...(current !== '' && { registryAuth: current }),
    ...(previous !== '' && { previousRegistryAuth: previous }),
    endpoint: {
      spec: spec.EndpointSpec ?? {},
      ports: Endpoint.Ports ?? [],
      virtualIPs: (Endpoint.VirtualIPs ?? []).map(({ NetworkID = '', Addr = '' }) => ({
        networkId: NetworkID,
        addr: Addr,
      })),
    },
    ...(UpdateStatus?.State !== undefined && { updateStatus: convertUpdateStatus(UpdateStatus) }),
    ...(JobStatus !== undefined && {
      jobStatus: {
        iteration: JobStatus.JobIteration?.Index ?? 0,
        lastExecutionMs: parseTime(JobStatus.LastExecution ?? '') ?? 0,
      },
    }),
    ...scheduleJob(spec, convertMeta(service).updatedAtMs),
  }
}

function convertUpdateStatus({
  State,
  StartedAt,
  CompletedAt,
  Message,
}: NonNullable<ApiService['UpdateStatus']>) {
  const startedAtMs = parseTime(StartedAt ?? '')
  const completedAtMs = parseTime(CompletedAt ?? '')
  return {
    state: State as UpdateState,
    ...(startedAtMs !== undefined && { startedAtMs }),
    ...(completedAtMs !== undefined && { completedAtMs }),
    message: Message ?? '',
  }
}

/** Returns the previous spec as the service's first revision, so that `skep history` shows it. */
export function importRevisions(service: NewObject<Service>): readonly NewObject<Revision>[] {
  const { id: serviceId, createdAtMs: setAtMs, updatedAtMs } = service
  const { previous } = getReleases(service)
  if (previous === undefined) return []
  const meta = { id: `${serviceId}.1`, createdAtMs: updatedAtMs, updatedAtMs }
  const { spec, specVersion } = previous
  return [{ ...meta, serviceId, number: 1, spec, specVersion, setAtMs, replacedBy: 'update' }]
}

/**
 * Converts Docker's tasks. A running task keeps its ID, node and addresses, and restarts on the same node. Ended tasks
 * are imported too, because Skep would otherwise run finished jobs again.
 */
export function importTasks(
  objects: SwarmObjects,
  services: readonly NewObject<Service>[],
  inventories: Inventories,
): readonly NewObject<Task>[] {
  const serviceById = new Map(services.map((service) => [service.id, service]))
  const findContainer = createContainerLookup(inventories)
  const dualStack = new Set(objects.networks.filter(hasIpv6).map(({ Id }) => Id))
  const kept = objects.tasks.filter(({ DesiredState }) => DesiredState !== 'remove')
  // Global services and global jobs have one slot on each node.
  const getSlot = ({ ServiceID = '', Slot = 0, NodeID }: ApiTask) => {
    const { Global, GlobalJob } = serviceById.get(ServiceID)?.spec.Mode ?? {}
    return `${ServiceID}.${(Global ?? GlobalJob) === undefined ? Slot : NodeID}`
  }

  function importTask(
    dockerTask: ApiTask,
    service: NewObject<Service>,
    isLastInSlot: boolean,
  ): NewObject<Task> {
    const task = convertTask(dockerTask, service, objects)
    const { state } = task.status
    // The task has ended.
    if (state > TaskState.Running) return isLastInSlot ? exhaustRestartAttempts(task) : task
    // Docker is stopping the task, and the migration completes that.
    if (task.desiredState > TaskState.Complete) return withState(task, TaskState.Shutdown, 'shutdown')
    if (state < TaskState.Assigned) return task
    // Let Skep schedule this task again. Docker has chosen its node without regard to where the replica's data is, and
    // the task has not written anything there yet.
    if (state < TaskState.Starting && service.spec.Mode?.Replicated !== undefined && hasLocalMounts(task)) {
      const { nodeId: _chosen, assignment: _reserved, ...unplaced } = task
      return withState({ ...unplaced, networks: [] }, TaskState.New, 'created')
    }
    // Docker gives a task only one address per network. In a dual-stack network, the task goes back to NEW, so that
    // Skep's allocator adds an address of the other IP family.
    const lacksAddress = task.networks.some(({ networkId }) => dualStack.has(networkId))
    return {
      ...withState(task, lacksAddress ? TaskState.New : TaskState.Assigned, 'moves from Docker to Skep'),
      migrated: findContainer(dockerTask),
    }
  }

  const imported: NewObject<Task>[] = []
  for (const slotTasks of groupBy(byAge(kept), getSlot).values()) {
    for (const task of slotTasks) {
      const service = serviceById.get(task.ServiceID ?? '')
      if (service !== undefined) imported.push(importTask(task, service, task === slotTasks.at(-1)))
    }
  }
  return imported
}

function convertTask(task: ApiTask, service: NewObject<Service>, { swarm }: SwarmObjects): NewObject<Task> {
  const template = service.spec.TaskTemplate ?? {}
  const spec = normaliseServiceSpec({ TaskTemplate: task.Spec }).TaskTemplate ?? {}
  const isCurrent = isDeepStrictEqual(spec, template)
  const joined = joinedNetworks({ ...service.spec, TaskTemplate: spec })
  const logDriver = spec.LogDriver ?? swarm.Spec.TaskDefaults?.LogDriver
  return {
    ...convertMeta(task),
    serviceId: service.id,
    ...(isCurrent ? { spec: template, specVersion: service.specVersion } : { spec }),
    slot: task.Slot ?? 0,
    ...(task.NodeID !== undefined && { nodeId: task.NodeID }),
    serviceAnnotations: { name: service.spec.Name, labels: service.spec.Labels ?? {} },
    status: convertStatus(task),
    desiredState: parseTaskState(task.DesiredState) ?? TaskState.Shutdown,
    networks: (task.NetworksAttachments ?? []).map(({ Network: { ID }, Addresses = [] }) => ({
      networkId: ID,
      addresses: Addresses,
      aliases: joined.find(({ Target }) => Target === ID)?.Aliases ?? [],
    })),
    ...(service.endpoint !== undefined && { endpoint: service.endpoint }),
    ...(logDriver !== undefined && { logDriver }),
    ...(task.JobIteration !== undefined && { jobIteration: task.JobIteration.Index ?? 0 }),
    ...(task.GenericResources !== undefined && { assignment: { genericResources: task.GenericResources } }),
    ...(service.registryAuth !== undefined && { registryAuth: service.registryAuth }),
  }
}

function convertStatus({
  Status: { State, Timestamp, Message = '', Err, ContainerStatus },
}: ApiTask): TaskStatus {
  const { ContainerID: containerId = '', PID: pid = 0, ExitCode: exitCode = 0 } = ContainerStatus ?? {}
  return {
    state: parseTaskState(State) ?? TaskState.Shutdown,
    timestampMs: parseTime(Timestamp) ?? 0,
    message: Message,
    ...(Err !== undefined && { err: Err }),
    ...(containerId !== '' && { container: { containerId, pid, exitCode } }),
  }
}

const withState = (task: NewObject<Task>, state: TaskState, message: string): NewObject<Task> => ({
  ...task,
  status: { state, timestampMs: task.status.timestampMs, message },
})

/**
 * If Docker has given up restarting a task, records all of its restart attempts as used, so that Skep does not restart
 * it either. The real count cannot be imported, because Docker keeps it only in the leader's memory.
 */
function exhaustRestartAttempts(task: NewObject<Task>): NewObject<Task> {
  const attempts = task.spec.RestartPolicy?.MaxAttempts ?? 0
  if (attempts === 0 || task.desiredState < TaskState.Shutdown) return task
  const timesMs = Array.from({ length: attempts }, () => task.status.timestampMs - 1)
  return { ...task, restart: { attempts, timesMs, quickFailures: 0 } }
}
