import { example, flag, int64, list, text, texts } from '../../model/spec/schema.js'
import { operation } from './operation.js'
import { responseStruct, oneOf } from './response.js'

export const FindingSchema = responseStruct(
  'Finding',
  {
    check: example('disk latency', text('Name of the check.')),
    result: oneOf(
      ['ok', 'skip', 'warn', 'fail'],
      '`fail`: something does not work. `warn`: something can break, or is not as it should be. `skip`: the check could not try what it is about.',
    ),
    measured: text('What the check measured, or what is wrong.'),
    fix: text(
      'How to fix the fault, with commands between backticks. Empty if the result is `ok` or `skip`.',
    ),
  },
  'What one check found.',
)

const ExaminedNodeSchema = responseStruct(
  'ExaminedNode',
  {
    nodeId: text('ID of the node. Empty outside of a swarm.'),
    hostname: text('Hostname of the node.'),
    findings: list(FindingSchema, 'In the order of the checks. A check can find several faults.'),
  },
  'What was found on one node.',
)

export const ExaminationSchema = responseStruct(
  'Examination',
  { nodes: list(ExaminedNodeSchema, 'This node first, then the others by name.') },
  'Faults of nodes, and how to fix them.',
)

export const doctorOperation = operation({
  route: 'GET /skep/v1/doctor',
  role: 'admin',
  tag: 'Status',
  id: 'Doctor',
  stability: 'experimental',
  summary: 'Check nodes for faults',
  description:
    'Examines the engine, the disk, the network and the swarm membership of this node. With `all`, a manager asks every node. A node that does not respond has a finding that says so.',
  query: {
    all: flag('Examine all nodes. Only on managers.'),
  },
  responses: { 200: { description: 'What was found.', schema: ExaminationSchema } },
})

const NetworkDifferenceSchema = responseStruct(
  'NetworkDifference',
  {
    network: text('Name of the network, or `host` for settings that all networks share.'),
    what: example(
      'missing route 10.0.2.12/32 via 240.0.0.2',
      text('What is missing in the kernel, or should not be there.'),
    ),
  },
  'A network setting of this host that is not as it should be.',
)

export const NetworkDiffSchema = responseStruct(
  'NetworkDiff',
  {
    problem: text('Why overlay networks do not work on this node. Empty if they work.'),
    warnings: texts(
      'What can disturb the networks on this host, such as another firewall. One sentence each.',
    ),
    repaired: int64('Number of differences that have been repaired since the daemon started.'),
    differences: list(NetworkDifferenceSchema, 'Differences that exist now.'),
  },
  'State of the swarm’s networks on this node.',
)

export const networkDiffOperation = operation({
  route: 'GET /skep/v1/network/diff',
  role: 'admin',
  id: 'NetworkDiff',
  stability: 'internal',
  summary: 'Find faults in the networks of this node',
  description:
    'Compares interfaces, routes and packet filters of this host with what the networks of the swarm need. The daemon repairs differences by itself within seconds.',
  query: {
    network: text(
      'Name or ID of a network with containers on this node. If absent, all networks are compared.',
    ),
  },
  responses: { 200: { description: 'The differences.', schema: NetworkDiffSchema } },
  errors: [404],
})
