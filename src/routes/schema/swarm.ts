import { Type } from 'typebox'
import {
  SwarmInitRequestSchema,
  SwarmJoinRequestSchema,
  SwarmSpecSchema,
  SwarmUnlockRequestSchema,
} from '../../model/spec/index.js'
import { text } from '../../model/spec/schema.js'
import { responseStruct } from './response.js'
import { SwarmSchema } from './objects.js'
import { flagArgument, operation, versionArgument } from './operation.js'

export const UnlockKeyResponseSchema = responseStruct(
  'UnlockKeyResponse',
  { UnlockKey: text('The key, in the form `SWMKEY-1-…`. Empty if autolock is off.') },
  'The key that unlocks managers after a restart.',
)

export const swarmOperations = {
  inspect: operation({
    route: 'GET /swarm',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmInspect',
    summary: 'Inspect the swarm',
    description: 'Returns the settings of the swarm and its join tokens. Only managers can answer.',
    responses: { 200: { description: 'The swarm.', schema: SwarmSchema } },
    errors: [500, 503],
  }),
  init: operation({
    route: 'POST /swarm/init',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmInit',
    summary: 'Initialize a swarm',
    description: 'Creates a swarm with this node as its first manager. `ListenAddr` is required.',
    body: SwarmInitRequestSchema,
    responses: { 200: { description: 'The ID of this node.', schema: Type.String() } },
    errors: [400, 500, 503],
  }),
  join: operation({
    route: 'POST /swarm/join',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmJoin',
    summary: 'Join a swarm',
    description:
      'Answers when the node has joined. If that takes too long, the answer is an error, but the node keeps trying: `GET /info` shows its state.',
    body: SwarmJoinRequestSchema,
    responses: { 200: 'The node has joined the swarm.' },
    errors: [400, 500, 503],
  }),
  leave: operation({
    route: 'POST /swarm/leave',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmLeave',
    summary: 'Leave the swarm',
    description:
      'Stops the tasks of this node. The other nodes then see it as `down`, until someone removes it.',
    query: {
      force: flagArgument(
        'Required on managers. The swarm may lose its quorum and, with the last manager, all its objects.',
      ),
    },
    responses: { 200: 'The node has left the swarm.' },
    errors: [500, 503],
  }),
  update: operation({
    route: 'POST /swarm/update',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmUpdate',
    summary: 'Update the swarm',
    description:
      'The body replaces the whole spec: members that it lacks become 0 or empty. Change the `Spec` from `GET /swarm`, and send all of it.',
    query: {
      version: versionArgument,
      rotateWorkerToken: flagArgument('Replaces the join token of workers. The old one becomes invalid.'),
      rotateManagerToken: flagArgument('Replaces the join token of managers. The old one becomes invalid.'),
      rotateManagerUnlockKey: flagArgument('Replaces the unlock key of managers.'),
    },
    required: ['version'],
    body: SwarmSpecSchema,
    responses: { 200: 'The swarm has been updated.' },
    errors: [400, 500, 503],
  }),
  unlockKey: operation({
    route: 'GET /swarm/unlockkey',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmUnlockkey',
    summary: 'Get the unlock key',
    description: 'Keep the key outside of the swarm: a locked manager cannot show it.',
    responses: { 200: { description: 'The key.', schema: UnlockKeyResponseSchema } },
    errors: [500, 503],
  }),
  unlock: operation({
    route: 'POST /swarm/unlock',
    role: 'admin',
    tag: 'Swarm',
    id: 'SwarmUnlock',
    summary: 'Unlock a manager',
    description: 'With autolock, a manager is locked after each restart.',
    body: SwarmUnlockRequestSchema,
    responses: { 200: 'The manager has been unlocked.' },
    errors: [400, 401, 409, 500, 503],
  }),
}
