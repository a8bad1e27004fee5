import { Type } from 'typebox'
import { example, list, text } from '../../model/spec/schema.js'
import { responseStruct, oneOf } from './response.js'
import { operation } from './operation.js'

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
  summary: 'Check nodes for faults',
  description:
    'Examines the engine, the disk, the network and the swarm membership of this node. With `all`, a manager asks every node. A node that does not answer has a finding that says so.',
  query: {
    all: Type.Boolean({ description: 'Examine all nodes. Only on managers.' }),
  },
  responses: { 200: { description: 'What was found.', schema: ExaminationSchema } },
  errors: [400, 500, 503],
})
