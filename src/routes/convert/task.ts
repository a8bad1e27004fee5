import { memoize } from '../../env/memoize.js'
import type { ContainerStatus, Network, Task, TaskNetwork } from '../../model/objects.js'
import type { TaskSpec } from '../../model/spec/index.js'
import { awaitsPorts, getPortFault } from '../../model/tasks/task-predicates.js'
import { TaskState, taskStateName } from '../../model/tasks/task-state.js'
import { formatTime } from '../../model/text/time.js'
import { toPorts } from './service.js'
import { stringifyExact } from './json.js'
import { toMetaFields, omitEmpty, versionObject, stripBraces } from './meta.js'
import { encodeAttachedNetwork } from './network.js'

/** Finds a network by ID. The JSON of a task embeds a copy of each of its networks. */
export type FindNetwork = (id: string) => Network | undefined

/** Encodes a task as Docker's JSON. Shape: moby api/types/swarm/task.go. */
export function encodeTask(task: Task, findNetwork: FindNetwork): Buffer {
  return encodeOnce(task, ...task.networks.map(({ networkId }) => findNetwork(networkId)))
}

const encodeOnce = memoize((task: Task, ...networks: readonly (Network | undefined)[]) =>
  Buffer.from(encode(task, networks)),
)

function encode(task: Task, networks: readonly (Network | undefined)[]): string {
  const start = { ...toMetaFields(task), Labels: {} }
  const middle = {
    ...omitEmpty({ ServiceID: task.serviceId, Slot: task.slot, NodeID: task.nodeId }),
    Status: toTaskStatus(task),
    DesiredState: taskStateName(task.desiredState),
  }
  const volumes = task.assignment?.volumes?.map(({ id, source, target }) => ({
    ID: id,
    Source: source,
    Target: target,
  }))
  const end = {
    ...omitEmpty({ GenericResources: task.assignment?.genericResources }),
    ...(task.jobIteration !== undefined && { JobIteration: versionObject(task.jobIteration) }),
    Volumes: volumes ?? null,
  }
  // The spec and the networks are cached as text, so join the pieces as text, in Docker's order.
  const pieces = [
    stripBraces(stringifyExact(start)),
    `"Spec":${encodeTaskSpec(task.spec)}`,
    stripBraces(stringifyExact(middle)),
  ]
  const attachments = task.networks.map((attachment, index) => encodeAttachment(attachment, networks[index]))
  if (attachments.length > 0) pieces.push(`"NetworksAttachments":[${attachments.join(',')}]`)
  pieces.push(stripBraces(stringifyExact(end)))
  return `{${pieces.join(',')}}`
}

/**
 * Encodes a task spec as JSON. The result is cached, because the tasks of a service share one spec object. Like Docker,
 * it omits `Runtime` when that is `container`.
 */
const encodeTaskSpec = memoize((spec: TaskSpec) => {
  const { Runtime: runtime, ...rest } = spec
  return stringifyExact(
    runtime === undefined || runtime === 'container' ? rest : { ...rest, Runtime: runtime },
  )
})

/**
 * The container status that Docker shows for a task that ended on its node without ever getting a container. Ansible's
 * `docker_swarm_info` relies on it.
 */
const noContainer: ContainerStatus = { containerId: '', pid: 0, exitCode: 0 }

function getShownStatus(task: Task): Task['status'] {
  // Docker has no state for a task whose container is stopped, but can start again. READY comes closest.
  if (task.status.isStopped) return { ...task.status, state: TaskState.Ready, message: 'stopped' }
  if (!awaitsPorts(task)) return task.status
  return { ...task.status, state: TaskState.Starting, message: getPortFault(task)?.text ?? 'starting' }
}

function toTaskStatus(task: Task): object {
  const { nodeId, rollout } = task
  const status = getShownStatus(task)
  const endedOnNode = nodeId !== undefined && status.state > TaskState.Running
  const container = status.container ?? (endedOnNode ? noContainer : undefined)
  return {
    Timestamp: formatTime(status.timestampMs),
    State: taskStateName(status.state),
    ...omitEmpty({
      Message: status.message,
      Err: status.err,
      Failure: status.failure,
      StopFirstReason: rollout?.overlap?.obstacle,
    }),
    ContainerStatus: container && {
      ContainerID: container.containerId,
      PID: container.pid,
      ExitCode: container.exitCode,
    },
    PortStatus: omitEmpty({ Ports: toPorts(status.ports) }),
  }
}

function encodeAttachment({ networkId, addresses }: TaskNetwork, network: Network | undefined): string {
  const object =
    network === undefined ? `{"ID":${JSON.stringify(networkId)}}` : encodeAttachedNetwork(network)
  const rest = addresses.length === 0 ? '' : `,"Addresses":${JSON.stringify(addresses)}`
  return `{"Network":${object}${rest}}`
}
