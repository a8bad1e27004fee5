import { groupBy } from '../../../env/group-by.js'
import { declaredDataMounts, withNamedVolumes } from '../../../model/local-volumes.js'
import type { FormerContainer } from '../../../model/objects.js'
import type { ServiceSpec } from '../../../model/spec/index.js'
import type { Inventories, MigrationPlan, ServiceHome } from '../protocol.js'
import { isRunning, type ApiService, type ApiTask, type SwarmObjects } from '../swarm-objects.js'

/**
 * Returns a function that finds a task's container. Only the task's own host counts, or a worker could choose the image
 * and the volumes of a task on a manager.
 */
export function containersIn(inventories: Inventories): (task: ApiTask) => FormerContainer {
  const containers = new Map(
    [...inventories].flatMap(([nodeId, { taskContainers }]) =>
      taskContainers.map(({ taskId, ...container }) => [`${nodeId} ${taskId}`, container]),
    ),
  )
  return ({ NodeID, ID }) => containers.get(`${NodeID} ${ID}`) ?? { volumes: [] }
}

/** Returns a function that finds the anonymous volumes of a task's container. */
export function anonymousVolumesIn(inventories: Inventories): (task: ApiTask) => ServiceHome['volumes'] {
  const containerOf = containersIn(inventories)
  return (task) =>
    containerOf(task).volumes.filter(
      ({ name }) => !task.Spec.ContainerSpec?.Mounts?.some(({ Source }) => Source === name),
    )
}

/** Returns the running tasks of each service, lowest slot first. */
export function runningTasksIn({ tasks }: SwarmObjects): (service: ApiService) => readonly ApiTask[] {
  const running = tasks.filter(isRunning).sort((a, b) => (a.Slot ?? 0) - (b.Slot ?? 0))
  const byService = groupBy(running, ({ ServiceID }) => ServiceID)
  return ({ ID }) => byService.get(ID) ?? []
}

/** Finds the home of each service that has running tasks. */
export function findHomes(objects: SwarmObjects, inventories: Inventories): readonly ServiceHome[] {
  const [tasksOf, volumesOf] = [runningTasksIn(objects), anonymousVolumesIn(inventories)]
  return objects.services.flatMap((service) => {
    const { Name: name = '', Mode, TaskTemplate } = service.Spec
    const tasks = tasksOf(service)
    if (tasks.length === 0 || service.JobStatus !== undefined) return []
    const volumes = tasks.length === 1 && Mode?.Replicated !== undefined ? tasks.flatMap(volumesOf) : []
    const hasData =
      Mode?.Replicated !== undefined && declaredDataMounts(TaskTemplate).length + volumes.length > 0
    const nodeIds = hasData ? tasks.map(({ NodeID = '' }) => NodeID) : []
    const isBySlot = TaskTemplate?.ContainerSpec?.Mounts?.some(({ Source = '' }) =>
      Source.includes('.Task.Slot'),
    )
    const slots = hasData && isBySlot === true ? tasks.map(({ Slot = 0 }) => Slot) : []
    return { serviceId: service.ID, name, replicas: Mode?.Replicated?.Replicas ?? 0, nodeIds, slots, volumes }
  })
}

/** Updates the homes of the switch with those in Skep's swarm. The number of replicas stays Docker's. */
export function moveHomes(
  atSwitch: readonly ServiceHome[],
  now: readonly ServiceHome[],
): readonly ServiceHome[] {
  return atSwitch.map((home) => {
    const current = now.find(({ serviceId }) => serviceId === home.serviceId)
    if (current === undefined || current.nodeIds.length === 0) return home
    const { nodeIds, slots, volumes } = current
    return { ...home, nodeIds, slots, volumes: home.replicas === 1 ? volumes : [] }
  })
}

/** Whether the replicas are on several nodes. They must then start one by one, so that each slot gets its own node. */
export const isSpread = ({ nodeIds, replicas }: ServiceHome): boolean =>
  new Set(nodeIds.slice(0, replicas)).size > 1

/**
 * Changes Docker's spec so that its tasks start again, and only where their data is.
 * @param replicas the number of replicas to start, if the service is spread. Each new one then has only one best node.
 * @param allNodeIds the nodes of the swarm. Constraints have no "or", so they must exclude all others.
 */
export function specAtHome(
  spec: ServiceSpec,
  home: ServiceHome,
  replicas: number,
  allNodeIds: readonly string[],
): ServiceSpec {
  const [first] = home.nodeIds
  const { TaskTemplate: task = {} } = spec
  if (first === undefined) return spec
  const allowed = home.nodeIds.slice(0, replicas)
  const constraints = isSpread(home)
    ? allNodeIds.filter((id) => !allowed.includes(id)).map((id) => `node.id!=${id}`)
    : [`node.id==${first}`]
  const others = (task.Placement?.Constraints ?? []).filter((text) => !/^node\.id[!=]=/.test(text))
  const mounts = withNamedVolumes(task.ContainerSpec?.Mounts ?? [], home.volumes)
  return {
    ...spec,
    ...(isSpread(home) && { Mode: { Replicated: { Replicas: replicas } } }),
    TaskTemplate: {
      ...task,
      Placement: { ...task.Placement, Constraints: [...others, ...constraints] },
      ...(home.volumes.length > 0 && { ContainerSpec: { ...task.ContainerSpec, Mounts: mounts } }),
    },
  }
}

const defaultRestartDelayNs = 5e9

/** Forces an update if the restart policy may not replace a task that the migration stopped, or may do so late. */
export function specForRestart(spec: ServiceSpec): ServiceSpec {
  const { RestartPolicy: policy, ForceUpdate = 0 } = spec.TaskTemplate ?? {}
  const { Condition = 'any', MaxAttempts = 0, Delay = 0 } = policy ?? {}
  if (Condition === 'any' && MaxAttempts === 0 && Delay <= defaultRestartDelayNs) return spec
  return { ...spec, TaskTemplate: { ...spec.TaskTemplate, ForceUpdate: ForceUpdate + 1 } }
}

/** Returns a warning for each service that ran before, and does not run all its tasks now. */
export function unconverged(
  homes: readonly ServiceHome[],
  services: readonly ApiService[],
  tasks: readonly ApiTask[],
): readonly string[] {
  const live = tasks.filter(({ DesiredState }) => ['ready', 'running'].includes(DesiredState))
  return homes.flatMap(({ serviceId, name }) => {
    const service = services.find(({ ID }) => ID === serviceId)
    const own = live.filter(({ ServiceID }) => ServiceID === serviceId)
    const runs = service?.UpdateStatus?.State !== 'updating' && own.length > 0 && own.every(isRunning)
    if (service === undefined || runs) return []
    return `Service ${name} does not run all its tasks yet: see "docker service ps --no-trunc ${name}"`
  })
}

/** Returns a warning for each replica that runs without the volumes of its slot. Docker chooses slots and nodes. */
export function misplaced({ homes, hosts }: MigrationPlan, tasks: readonly ApiTask[]): readonly string[] {
  const nameOf = (id = '') => hosts.find(({ nodeId }) => nodeId === id)?.hostname ?? id
  return tasks.filter(isRunning).flatMap(({ ServiceID, Slot = 0, NodeID }) => {
    const home = homes.find(({ serviceId, slots }) => serviceId === ServiceID && slots.length > 0)
    const nodeId = home?.nodeIds[home.slots.indexOf(Slot)]
    if (home === undefined || nodeId === NodeID) return []
    const reason =
      nodeId === undefined ? 'this slot did not run before' : `its volumes are on ${nameOf(nodeId)}`
    return `Replica ${home.name}.${Slot} runs on ${nameOf(NodeID)}, but ${reason}`
  })
}
