import { example, flag, int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { nodeRef } from './objects.js'
import { operation } from './operation.js'
import { optional, responseStruct } from './response.js'

const ResourceUsageSchema = responseStruct(
  'ResourceUsage',
  {
    used: optional(int64('The amount in use. Absent if it has not been measured.')),
    reserved: int64('The amount that tasks have reserved.'),
    limit: optional(
      int64('The most that can be used. For a node, this is all it has. Absent without a limit.'),
    ),
  },
  'The use of CPUs, in billionths of a CPU, or of memory, in bytes.',
)
export type ResourceUsage = Spec<typeof ResourceUsageSchema>

const resources = { nanoCpus: ResourceUsageSchema, memoryBytes: ResourceUsageSchema }
const serviceId = text('ID of the service.')

const NodeDiskSchema = responseStruct(
  'NodeDisk',
  { freeBytes: int64('Bytes that are free.'), totalBytes: int64('Size in bytes.') },
  'The file system that holds the engine’s images and volumes.',
)

const NodeHourSchema = responseStruct(
  'NodeHour',
  {
    nanoCpus: list(int64('Billionths of a CPU.'), 'Average use of CPUs.'),
    memoryBytes: list(int64('Bytes.'), 'Average use of memory.'),
    diskBytes: list(int64('Bytes.'), 'The used part of the disk.'),
  },
  'Up to an hour of one node, with a value for each minute, the newest last. With `name`, CPUs and memory are those of its tasks.',
)

const NodeUsageSchema = responseStruct(
  'NodeUsage',
  { ...nodeRef, ...resources, disk: optional(NodeDiskSchema), lastHour: optional(NodeHourSchema) },
  'What a host uses, including the processes that belong to no task.',
)

const TrafficSchema = responseStruct(
  'SiteTraffic',
  {
    requests: int64('Requests of visitors.'),
    errors: int64('Those that have failed, as in `Visitors`.'),
  },
  'The last minute of a service with the label `skep.http`.',
)

const ServiceUsageSchema = responseStruct(
  'ServiceUsage',
  {
    serviceId,
    serviceName: text('Name of the service.'),
    tasks: int64('Number of tasks.'),
    ...resources,
    traffic: optional(TrafficSchema),
  },
  'The sum of a service’s running tasks.',
)

const TaskUsageSchema = responseStruct(
  'TaskUsage',
  {
    taskId: text('ID of the task.'),
    taskName: example('web.1', text('Name of the service, with the slot if the task has one.')),
    serviceId,
    ...nodeRef,
    ...resources,
  },
  'What a running task uses.',
)

const UsageSeriesSchema = responseStruct(
  'UsageSeries',
  {
    stepSeconds: int64('Time between two values.'),
    nanoCpus: list(int64('Billionths of a CPU.'), 'Average use of CPUs in each step.'),
    memoryBytes: list(int64('Bytes.'), 'Memory in use at the end of each step.'),
  },
  'Up to an hour of values, the newest last. It is the sum of the services that `name` selects, or else of the nodes.',
)

const UsageSchema = responseStruct(
  'Usage',
  {
    nodes: list(NodeUsageSchema, 'Sorted by name.'),
    services: list(ServiceUsageSchema, 'The services with running tasks, sorted by name.'),
    tasks: list(TaskUsageSchema, 'Sorted by name. Empty without `name` and `node`.'),
    history: UsageSeriesSchema,
    warnings: texts('The reasons why values are missing.'),
  },
  'The use of CPUs, memory and disks.',
)
export type Usage = Spec<typeof UsageSchema>

export const usageOperation = operation({
  route: 'GET /skep/v1/usage',
  role: 'view',
  tag: 'Status',
  id: 'Usage',
  stability: 'experimental',
  summary: 'Get the use of CPUs, memory and disks',
  description:
    'Asks the nodes what they and their tasks use now, and have used in the last hour. Memory is counted as by `docker stats`.',
  query: {
    name: text('Only the tasks of this service or stack.'),
    node: text('Only this node and its tasks. An ID or a name.'),
    lastHour: flag('Adds `lastHour` to each node.'),
  },
  responses: { 200: { description: 'What is used.', schema: UsageSchema } },
  errors: [404],
})
