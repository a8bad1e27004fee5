import { strategies } from '../../model/labels/table.js'
import { example, flag, int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { StartedOperationSchema } from './long-operations.js'
import { nodeRef, serviceId, taskId, taskStates } from './objects.js'
import { operation, definePlan } from './operation.js'
import { responseStruct, oneOf, optional } from './response.js'

const use = {
  total: int64('Amount that the node has.'),
  reserved: int64('Amount that tasks on the node have reserved.'),
  free: int64('Amount left for other tasks. Negative if the node has lost resources.'),
}

const ResourceUseSchema = responseStruct(
  'ResourceUse',
  use,
  'Use of a node’s CPUs, in billionths of a CPU, or of its memory, in bytes.',
)

const GenericResourceUseSchema = responseStruct(
  'GenericResourceUse',
  { kind: example('GPU', text('Kind of resource.')), ...use },
  'Use of a generic resource of a node.',
)

const PlacementReasonSchema = responseStruct(
  'PlacementReason',
  {
    filter: example('resources', text('Check of the scheduler that fails, such as `constraints`.')),
    text: example('needs 4 GiB of memory, has 1.2 GiB free of 8 GiB', text('Why it fails.')),
  },
  'Why a node cannot run a task.',
)

const serviceName = text('Name of the service.')
const taskName = example('web.1.r1pvusemvnc6xx3k0hykrliyc', text('Name of the task.'))

const NodeVerdictSchema = responseStruct(
  'NodeVerdict',
  {
    ...nodeRef,
    fits: flag('The node can run the task.'),
    reasons: list(PlacementReasonSchema, 'Why the node cannot run the task. Empty if it can.'),
    nanoCpus: ResourceUseSchema,
    memoryBytes: ResourceUseSchema,
    genericResources: list(GenericResourceUseSchema, 'Use of other resources, such as GPUs.'),
    activeTasks: int64('Number of other tasks that should run on the node.'),
    activeTasksOfService: int64('Number of those tasks that belong to the same service.'),
  },
  'Whether a node can run a task, without counting what the task itself has reserved.',
)

export const TaskExplanationSchema = responseStruct(
  'TaskExplanation',
  {
    taskId,
    taskName,
    serviceId: optional(serviceId),
    nodeId: optional(text('ID of the task’s node. Absent until the scheduler has chosen one.')),
    state: oneOf(taskStates, 'Current state of the task.'),
    desiredState: oneOf(taskStates, 'State that the swarm wants.'),
    message: text('What the node or the swarm last did with the task.'),
    error: text('Why the task failed or cannot start. Empty if there is no error.'),
    summary: example('runs on node-1', text('Where the task is, or why it does not run.')),
    strategy: oneOf(
      ['swarm', ...strategies],
      'How the scheduler chooses among nodes that can run the task. `swarm` is Docker’s way: the fewest tasks of the service, then the fewest tasks.',
    ),
    localData: list(
      text('For example `volume db_data is on node-2`.'),
      'Locations of the local data that ties the task to a node.',
    ),
    nodes: list(
      NodeVerdictSchema,
      'All nodes, sorted by host name. For tasks of global services, only their own node.',
    ),
  },
  'Why a task runs on its node, or does not run.',
)

const TaskMoveSchema = responseStruct(
  'TaskMove',
  {
    serviceId,
    serviceName,
    taskId,
    taskName,
    fromNodeId: text('ID of the current node.'),
    fromHostname: text('Host name of the current node.'),
    toNodeId: text('ID of the new node.'),
    toHostname: text('Host name of the new node.'),
    reason: example(
      'node-1 runs 3 tasks of the service, node-2 runs 1',
      text('The imbalance that the move reduces.'),
    ),
  },
  'A task that moves to another node.',
)

const RebalanceObstacleSchema = responseStruct(
  'RebalanceObstacle',
  {
    serviceId,
    serviceName,
    text: example('has 2 of 3 replicas running', text('Why its tasks cannot move.')),
    temporary: flag('The obstacle is temporary.'),
  },
  'A service whose tasks do not move.',
)

export const RebalancePreviewSchema = responseStruct(
  'RebalancePreview',
  {
    moves: list(TaskMoveSchema, 'Tasks that move, in this order.'),
    obstacles: list(RebalanceObstacleSchema, 'Services whose tasks do not move.'),
  },
  'Which tasks move to other nodes.',
)

const rebalance = operation({
  route: 'POST /skep/v1/rebalance',
  role: 'admin',
  tag: 'Placement',
  id: 'Rebalance',
  stability: 'experimental',
  summary: 'Spread tasks evenly over the nodes',
  description:
    'Moves tasks of replicated services to less loaded nodes, a few at a time. The new task starts before the old one stops.',
  query: {
    service: text('ID or name of a service. If absent, tasks of all services can move.'),
  },
  responses: { 200: { description: 'The moves.', schema: RebalancePreviewSchema } },
  errors: [404],
})

export const placementOperations = {
  rebalance,
  planRebalance: definePlan('POST /skep/v1/rebalance/plan', 'Preview a rebalance', rebalance),
  explain: operation({
    route: 'GET /skep/v1/tasks/{id}/explain',
    role: 'view',
    tag: 'Placement',
    id: 'TaskExplain',
    stability: 'experimental',
    summary: 'Explain why a task does not run, or runs on its node',
    description: 'Checks for each node whether it can run the task now.',
    responses: { 200: { description: 'The explanation.', schema: TaskExplanationSchema } },
  }),
}

const users = texts('Slots whose data this is, such as `db.1`.')

const DrainedTaskSchema = responseStruct(
  'DrainedTask',
  {
    taskName: text('Name of the task.'),
    outcome: oneOf(
      ['move', 'move with its data', 'move without its data', 'wait', 'be stranded', 'stop'] as const,
      'What happens to the task. `wait`: it stops, and its successor waits. `be stranded`: the same, but only because no other node suits it.',
    ),
    reason: example('volume db_data is on node-2', text('Why it waits or stops, or which data it leaves.')),
    leavesData: optional(
      flag('Present if the task waits or moves while its data stays. `reason` names that data.'),
    ),
    hostnames: texts('The nodes that it can move to.'),
  },
  'The effect of a drain on one task.',
)

const MoveTargetSchema = responseStruct(
  'MoveTarget',
  {
    ...nodeRef,
    replace: flag('The node has an outdated copy, so the move needs `replace`.'),
  },
  'A node on which all users of the volumes fit.',
)

const PlannedMoveSchema = responseStruct(
  'PlannedMove',
  {
    volumes: texts('Volumes that move together, because they share a task.'),
    users,
    targets: list(MoveTargetSchema, 'The best target first.'),
  },
  'A move of volumes that empties the node.',
)

const DrainObstacleSchema = responseStruct(
  'DrainObstacle',
  {
    name: text('Name of the volume, or the path of a bind mount.'),
    users,
    reason: text('Why it cannot move, and the remedy.'),
  },
  'Data that cannot leave the node.',
)

const DrainPlanSchema = responseStruct(
  'DrainPlan',
  {
    tasks: list(DrainedTaskSchema, 'The tasks on the node, sorted by name.'),
    moves: list(PlannedMoveSchema, 'Empty without `moveData`.'),
    obstacles: list(DrainObstacleSchema, 'Empty without `moveData`.'),
    outage: optional(text('Says which services and sites go down. Absent if none does.')),
    removalRefusal: optional(text('The error of a removal without `force`, while the node has data.')),
  },
  'What a drain does to the tasks and the data of a node.',
)
export type DrainPlan = Spec<typeof DrainPlanSchema>

export const drainPlanOperation = operation({
  route: 'POST /skep/v1/nodes/{id}/drain/plan',
  role: 'admin',
  isReadOnly: true,
  tag: 'Placement',
  id: 'NodeDrainPlan',
  stability: 'experimental',
  summary: 'Predict what a drain does',
  description:
    'Says for each task of the node whether it moves or waits, and which data it leaves. Changes no object and no data.',
  query: {
    moveData: flag('Also chooses a target for each volume that services keep on the node.'),
    askNodes: flag(
      'Lets the nodes make the checks of each move. They measure the data, and the target pulls the images.',
    ),
  },
  responses: { 200: { description: 'The plan.', schema: DrainPlanSchema } },
})

export const drainOperation = operation({
  route: 'POST /skep/v1/nodes/{id}/drain',
  role: 'admin',
  tag: 'Placement',
  id: 'NodeDrain',
  stability: 'experimental',
  summary: 'Drain a node, with or without its data',
  description:
    'Starts an operation, which ends when no task runs on the node. Refused if no other node can run some task. A repeated request gets the operation that is running.',
  query: {
    moveData: flag(
      'First moves the volumes of services to other nodes. If one stays, the node is not drained.',
    ),
  },
  repeats: 'unchecked',
  responses: { 202: { description: 'The operation.', schema: StartedOperationSchema } },
  errors: [404],
})
