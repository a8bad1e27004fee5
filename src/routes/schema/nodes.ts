import { Type } from 'typebox'
import { NodeSpecSchema } from '../../model/spec/index.js'
import { NodeSchema } from './objects.js'
import {
  filtersArgument,
  flagArgument,
  idParams,
  listOrder,
  operation,
  versionArgument,
} from './operation.js'

export const nodeOperations = {
  list: operation({
    route: 'GET /nodes',
    role: 'discover',
    tag: 'Node',
    id: 'NodeList',
    summary: 'List nodes',
    description: listOrder,
    query: {
      filters: filtersArgument('`id`, `name`, `role`, `membership`, `label` (of the engine), `node.label`'),
    },
    responses: { 200: { description: 'The nodes.', schema: Type.Array(NodeSchema) } },
    errors: [400, 500, 503],
  }),
  inspect: operation({
    route: 'GET /nodes/{id}',
    role: 'discover',
    tag: 'Node',
    id: 'NodeInspect',
    summary: 'Inspect a node',
    description: 'The name of a node is its host name.',
    params: idParams('node'),
    responses: { 200: { description: 'The node.', schema: NodeSchema } },
    errors: [400, 404, 500, 503],
  }),
  update: operation({
    route: 'POST /nodes/{id}/update',
    role: 'admin',
    tag: 'Node',
    id: 'NodeUpdate',
    summary: 'Update a node',
    description:
      'Changes labels, role and availability. The body replaces the whole spec, so it must contain `Role` and `Availability`.',
    params: idParams('node'),
    query: { version: versionArgument },
    required: ['version'],
    body: NodeSpecSchema,
    responses: { 200: 'The node has been updated.' },
    errors: [400, 404, 500, 503],
  }),
  remove: operation({
    route: 'DELETE /nodes/{id}',
    role: 'admin',
    tag: 'Node',
    id: 'NodeDelete',
    summary: 'Remove a node',
    description:
      'The node must be a worker that is down. To remove a running node, let it leave the swarm first. To remove a manager, demote it first.',
    params: idParams('node'),
    query: { force: flagArgument('Also removes a node that is not down.') },
    responses: { 200: 'The node has been removed.' },
    errors: [400, 404, 500, 503],
  }),
}
