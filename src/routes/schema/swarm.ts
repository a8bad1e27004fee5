import { Type } from 'typebox'
import {
  NodeSpecSchema,
  SwarmInitRequestSchema,
  SwarmJoinRequestSchema,
  SwarmSpecSchema,
  SwarmUnlockRequestSchema,
} from '../../model/spec/index.js'
import { flag, list, text } from '../../model/spec/schema.js'
import { NodeSchema, SwarmSchema } from './objects.js'
import { filtersArgument, listOrder, operation, versionArgument } from './operation.js'
import { responseStruct } from './response.js'

export const UnlockKeyResponseSchema = responseStruct(
  'UnlockKeyResponse',
  { UnlockKey: text('The key, in the form `SWMKEY-1-…`. Empty if autolock is off.') },
  'The key that unlocks managers after a restart.',
)

export const swarmOperations = {
  inspect: operation({
    route: 'GET /swarm',
    role: 'admin',
    id: 'SwarmInspect',
    summary: 'Inspect the swarm',
    description: 'Returns the settings of the swarm and its join tokens. Only managers serve this.',
    responses: { 200: { description: 'The swarm.', schema: SwarmSchema } },
    errors: [503],
  }),
  init: operation({
    route: 'POST /swarm/init',
    role: 'admin',
    id: 'SwarmInit',
    summary: 'Initialize a swarm',
    description: 'Creates a swarm with this node as its first manager. `ListenAddr` is required.',
    body: SwarmInitRequestSchema,
    responses: { 200: { description: 'The ID of this node.', schema: Type.String() } },
    errors: [503],
  }),
  join: operation({
    route: 'POST /swarm/join',
    role: 'admin',
    id: 'SwarmJoin',
    summary: 'Join a swarm',
    description:
      'Responds when the node has joined. If that takes too long, the response is an error, but the node keeps trying: `GET /info` shows its state.',
    body: SwarmJoinRequestSchema,
    responses: { 200: 'The node has joined the swarm.' },
    errors: [503],
  }),
  leave: operation({
    route: 'POST /swarm/leave',
    role: 'admin',
    id: 'SwarmLeave',
    summary: 'Leave the swarm',
    description:
      'Stops the tasks of this node. The other nodes then see it as `down`, until someone removes it.',
    query: {
      force: flag(
        'Required on managers. The swarm may lose its quorum and, with the last manager, all its objects.',
      ),
    },
    responses: { 200: 'The node has left the swarm.' },
    errors: [503],
  }),
  update: operation({
    route: 'POST /swarm/update',
    role: 'admin',
    id: 'SwarmUpdate',
    summary: 'Update the swarm',
    description:
      'Change the `Spec` from `GET /swarm`, and send all of it. A spec that lacks a section, such as `Raft`, keeps all settings that it omits. Each `skep.` label stays unless you send it with an empty value.',
    query: {
      version: versionArgument,
      rotateWorkerToken: flag('Replaces the join token of workers. The old one becomes invalid.'),
      rotateManagerToken: flag('Replaces the join token of managers. The old one becomes invalid.'),
      rotateManagerUnlockKey: flag('Replaces the unlock key of managers.'),
    },
    required: ['version'],
    body: SwarmSpecSchema,
    responses: { 200: 'The swarm has been updated.' },
    errors: [503],
  }),
  unlockKey: operation({
    route: 'GET /swarm/unlockkey',
    role: 'admin',
    id: 'SwarmUnlockkey',
    summary: 'Get the unlock key',
    description: 'Keep the key outside of the swarm: a locked manager cannot show it.',
    responses: { 200: { description: 'The key.', schema: UnlockKeyResponseSchema } },
    errors: [503],
  }),
  unlock: operation({
    route: 'POST /swarm/unlock',
    role: 'admin',
    id: 'SwarmUnlock',
    summary: 'Unlock a manager',
    description: 'With autolock, a manager is locked after each restart.',
    body: SwarmUnlockRequestSchema,
    responses: { 200: 'The manager has been unlocked.' },
    errors: [409, 503],
  }),
}

export const nodeOperations = {
  list: operation({
    route: 'GET /nodes',
    role: 'discover',
    id: 'NodeList',
    summary: 'List nodes',
    description: listOrder,
    query: {
      filters: filtersArgument('`id`, `name`, `role`, `membership`, `label` (of the engine), `node.label`'),
    },
    responses: { 200: { description: 'The nodes.', schema: list(NodeSchema) } },
  }),
  inspect: operation({
    route: 'GET /nodes/{id}',
    role: 'discover',
    id: 'NodeInspect',
    summary: 'Inspect a node',
    description: 'The name of a node is its host name.',
    responses: { 200: { description: 'The node.', schema: NodeSchema } },
  }),
  update: operation({
    route: 'POST /nodes/{id}/update',
    role: 'admin',
    id: 'NodeUpdate',
    summary: 'Update a node',
    description:
      'Changes labels, role and availability. The body replaces the whole spec, so it must contain `Role` and `Availability`.',
    query: { version: versionArgument },
    required: ['version'],
    body: NodeSpecSchema,
    responses: { 200: 'The node has been updated.' },
    errors: [503],
  }),
  remove: operation({
    route: 'DELETE /nodes/{id}',
    role: 'admin',
    id: 'NodeDelete',
    summary: 'Remove a node',
    description:
      'The node must be a worker that is down. To remove a running node, let it leave the swarm first. To remove a manager, demote it first. Responds with 409 if the node has the only copy of a volume.',
    query: { force: flag('Also removes a node that is not down, or that has data.') },
    responses: { 200: 'The node has been removed.' },
    errors: [409, 503],
  }),
}
