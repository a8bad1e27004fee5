import { Type } from 'typebox'
import { example, int64, list, text, texts } from '../../model/spec/schema.js'
import { responseStruct } from './response.js'
import { operation } from './operation.js'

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
  tag: 'Status',
  id: 'NetworkDiff',
  summary: 'Find faults in the networks of this node',
  description:
    'Compares interfaces, routes and packet filters of this host with what the networks of the swarm need. The daemon repairs differences by itself within seconds.',
  query: {
    network: Type.String({
      description:
        'Name or ID of a network with containers on this node. If absent, all networks are compared.',
    }),
  },
  responses: { 200: { description: 'The differences.', schema: NetworkDiffSchema } },
  errors: [404, 500],
})
