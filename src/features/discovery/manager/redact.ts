import { isHookLabel } from '../../../model/labels/hooks.js'
import type { Endpoint, Meta } from '../../../model/objects.js'
import type { EndpointSpec, PortConfig, ServiceSpec, TaskSpec } from '../../../model/spec/index.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import type { Discoverable } from '../calls.js'

/**
 * Lists every field that managers expose through the discovery socket, a restricted Docker API for proxies such as
 * Traefik. Never copy a stored object with `...` here: new fields must stay hidden until someone adds them.
 */

/** One function per object type. Each returns the fields that clients may see, or undefined to hide the object. */
export const redact: {
  readonly [K in keyof Discoverable]: (object: Discoverable[K]) => Discoverable[K] | undefined
} = {
  nodes: ({ description = {}, ...node }) => ({
    ...meta(node),
    role: node.role,
    spec: pick(node.spec, 'Labels', 'Role', 'Availability'),
    description: {
      ...pick(description, 'Hostname'),
      Platform: pick(description.Platform ?? {}, 'Architecture', 'OS'),
      Engine: pick(description.Engine ?? {}, 'EngineVersion', 'Labels'),
    },
    status: { ...pick(node.status, 'state', 'addr'), message: '' },
  }),

  networks: (network) => ({
    ...meta(network),
    spec: pick(
      network.spec,
      'Name',
      'Labels',
      'Driver',
      'Internal',
      'Attachable',
      'Ingress',
      'EnableIPv4',
      'EnableIPv6',
    ),
    ...(network.driverState && { driverState: { name: network.driverState.name, options: {} } }),
  }),

  services: ({ spec, ...service }) => ({
    ...meta(service),
    specVersion: service.specVersion,
    spec: {
      Name: spec.Name,
      ...(spec.Labels && { Labels: withoutHooks(spec.Labels) }),
      TaskTemplate: taskSpec(spec.TaskTemplate ?? {}),
      Mode: mode(spec.Mode),
      ...(spec.EndpointSpec && { EndpointSpec: endpointSpec(spec.EndpointSpec) }),
    },
    ...(service.endpoint && { endpoint: endpoint(service.endpoint) }),
    ...(service.updateStatus && { updateStatus: { state: service.updateStatus.state, message: '' } }),
  }),

  tasks: ({ status, ...task }) =>
    // Hide tasks without a service: they are the network attachments of standalone containers.
    task.serviceId === undefined
      ? undefined
      : {
          ...meta(task),
          ...pick(task, 'serviceId', 'slot', 'nodeId', 'desiredState'),
          // Hide the container labels of finished tasks, because they may contain values that the user has since
          // replaced.
          spec: taskSpec(task.spec, status.state <= TaskState.Running),
          // Hide the task's copy of the service labels. It may be out of date and still contain an old password hash.
          serviceAnnotations: { name: task.serviceAnnotations.name, labels: {} },
          networks: task.networks.map((network) => ({
            ...pick(network, 'networkId', 'addresses'),
            aliases: [],
          })),
          status: {
            ...pick(status, 'state', 'timestampMs'),
            message: '',
            ...(status.ports && { ports: status.ports.map(port) }),
            ...(status.container && {
              container: { ...pick(status.container, 'containerId', 'exitCode'), pid: 0 },
            }),
          },
        },
}

function pick<T extends object, K extends keyof T>(object: T, ...names: readonly K[]): Pick<T, K> {
  const picked: Partial<Pick<T, K>> = {}
  for (const name of names) if (object[name] !== undefined) picked[name] = object[name]
  return picked as Pick<T, K>
}

const meta = (object: Meta): Meta => pick(object, 'id', 'version', 'createdAtMs', 'updatedAtMs')

const port = (config: PortConfig): PortConfig =>
  pick(config, 'Name', 'Protocol', 'TargetPort', 'PublishedPort', 'PublishMode')

/** Hooks have commands and variables, which stay hidden as those of the container do. */
function withoutHooks(labels: Readonly<Record<string, string>>) {
  return Object.fromEntries(Object.entries(labels).filter(([name]) => !isHookLabel(name)))
}

function taskSpec({ ContainerSpec: spec = {} }: TaskSpec, hasLabels = true): TaskSpec {
  return { ContainerSpec: { ...pick(spec, 'Image', 'Hostname'), ...(hasLabels && pick(spec, 'Labels')) } }
}

function mode({ Replicated, Global, ReplicatedJob, GlobalJob }: ServiceSpec['Mode'] = {}) {
  return {
    ...(Replicated && { Replicated: pick(Replicated, 'Replicas') }),
    ...(Global && { Global: {} }),
    ...(ReplicatedJob && { ReplicatedJob: pick(ReplicatedJob, 'MaxConcurrent', 'TotalCompletions') }),
    ...(GlobalJob && { GlobalJob: {} }),
  }
}

function endpointSpec(spec: EndpointSpec): EndpointSpec {
  return { ...pick(spec, 'Mode'), ...(spec.Ports && { Ports: spec.Ports.map(port) }) }
}

function endpoint({ spec, ports, virtualIPs }: Endpoint): Endpoint {
  return {
    spec: endpointSpec(spec),
    ports: ports.map(port),
    virtualIPs: virtualIPs.map((address) => pick(address, 'networkId', 'addr')),
  }
}
