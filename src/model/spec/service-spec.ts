import {
  example,
  float64,
  list,
  nanoseconds,
  stringMap,
  struct,
  text,
  uint32,
  uint64,
  word,
  type Spec,
} from './schema.js'
import { NetworkAttachmentConfigSchema, TaskSpecSchema } from './task-spec.js'

export const ReplicatedServiceSchema = struct(
  'ReplicatedService',
  { Replicas: uint64('Number of tasks to keep running. If absent, 1.', 'pointer') },
  'Runs a fixed number of tasks.',
)
export const GlobalServiceSchema = struct(
  'GlobalService',
  {},
  'Runs one task on every node that meets the constraints.',
)
export const ReplicatedJobSchema = struct(
  'ReplicatedJob',
  {
    MaxConcurrent: uint64('Maximum number of tasks that run at the same time. If absent, 1.', 'pointer'),
    TotalCompletions: uint64('Number of tasks that must complete. If absent, `MaxConcurrent`.', 'pointer'),
  },
  'Runs tasks until a certain number has completed.',
)
export const GlobalJobSchema = struct(
  'GlobalJob',
  {},
  'Runs one task to completion on every node that meets the constraints.',
)

export const ServiceModeSchema = struct(
  'ServiceMode',
  {
    Replicated: ReplicatedServiceSchema,
    Global: GlobalServiceSchema,
    ReplicatedJob: ReplicatedJobSchema,
    GlobalJob: GlobalJobSchema,
  },
  'How many tasks a service has. Set at most one member; without any, the service has one replica. An update cannot change the kind.',
  { presence: 'always' },
)
export type ServiceMode = Spec<typeof ServiceModeSchema>

export const UpdateConfigSchema = struct(
  'UpdateConfig',
  {
    Parallelism: uint64('Number of replicas to update at the same time. 0 updates all at once.', 'always'),
    Delay: nanoseconds('Time between the update of one replica and the next.'),
    FailureAction: word(
      ['pause', 'continue', 'rollback'],
      'What happens when too many new tasks fail. `rollback` only applies to updates. If empty, `pause`.',
    ),
    Monitor: nanoseconds(
      'Time after the start of a new task during which its end counts as a failed update. 0 means 5 seconds.',
    ),
    MaxFailureRatio: example(
      0.25,
      float64('Share of new tasks that may fail before `FailureAction` applies, from 0 to 1.', 'always'),
    ),
    Order: word(
      ['stop-first', 'start-first'],
      'Whether a replica’s old task stops before its new task starts, or after. If empty, `stop-first`.',
      'always',
    ),
  },
  'How an update or a rollback replaces the tasks of a service.',
)
export type UpdateConfig = Spec<typeof UpdateConfigSchema>

export const PortConfigSchema = struct(
  'PortConfig',
  {
    Name: text('Name of the port. Only for people: Skep does not use it.'),
    Protocol: word(['tcp', 'udp', 'sctp'], 'Transport protocol. If empty, `tcp`.'),
    TargetPort: example(80, uint32('Port inside the container.')),
    PublishedPort: example(
      8080,
      uint32(
        'Port on the nodes. If 0, a free port is chosen: by the swarm, from 30000 to 32767, or in mode `host` by the node.',
      ),
    ),
    PublishMode: word(
      ['ingress', 'host'],
      '`ingress` opens the port on every node and balances connections over all tasks. `host` opens it only on the nodes that run a task, for that task. If empty, `ingress`.',
    ),
  },
  'A port of a service that is reachable from outside the swarm.',
)
export type PortConfig = Spec<typeof PortConfigSchema>

export const EndpointSpecSchema = struct(
  'EndpointSpec',
  {
    Mode: word(
      ['vip', 'dnsrr'],
      'What the DNS name of the service resolves to: one virtual IP address that balances connections, or the addresses of the tasks. If empty, `vip`.',
    ),
    Ports: list(
      PortConfigSchema,
      'Published ports. With mode `dnsrr`, only ports in mode `host` are possible.',
    ),
  },
  'How clients reach a service.',
)
export type EndpointSpec = Spec<typeof EndpointSpecSchema>

export const ServiceSpecSchema = struct(
  'ServiceSpec',
  {
    Name: example(
      'web',
      text('Unique name, which is also the DNS name of the service. If absent, the swarm generates one.'),
    ),
    Labels: stringMap('Labels of the service. Its containers do not get them.', 'always'),
    TaskTemplate: TaskSpecSchema,
    Mode: ServiceModeSchema,
    UpdateConfig: UpdateConfigSchema,
    RollbackConfig: UpdateConfigSchema,
    Networks: list(
      NetworkAttachmentConfigSchema,
      'Networks of the service for clients with an API version before 1.44. Use `TaskTemplate.Networks`.',
    ),
    EndpointSpec: EndpointSpecSchema,
  },
  'The desired state of a service.',
)
export type ServiceSpec = Spec<typeof ServiceSpecSchema>
