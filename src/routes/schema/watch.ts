import { Type } from 'typebox'
import { flag, int64, list, text } from '../../model/spec/schema.js'
import { responseStruct, openEnum, optional } from './response.js'
import { StackSummarySchema } from './lifecycle.js'
import { NetworkSummarySchema } from './networks.js'
import { ConfigSchema, NodeSchema, SecretSchema, ServiceSchema, TaskSchema } from './objects.js'
import { jsonLinesResponse, operation } from './operation.js'
import { DeploymentSchema } from './progress.js'
import { VolumeSchema } from './volumes.js'

const ChangedObjectSchema = responseStruct(
  'ChangedObject',
  {
    kind: openEnum(
      ['node', 'service', 'task', 'network', 'secret', 'config', 'volume', 'stack', 'deployment'],
      'Kind of the object.',
    ),
    id: text('ID of the object, or name of the stack.'),
    node: optional(NodeSchema),
    service: optional(ServiceSchema),
    task: optional(TaskSchema),
    network: optional(NetworkSummarySchema),
    secret: optional(SecretSchema),
    config: optional(ConfigSchema),
    volume: optional(VolumeSchema),
    stack: optional(StackSummarySchema),
    deployment: optional(DeploymentSchema),
  },
  'An object that has changed. The member that `kind` names has it, unless it was removed.',
)

export const WatchMessageSchema = responseStruct(
  'WatchMessage',
  {
    version: int64(
      'Version of the swarm’s state. To continue later or on another manager, pass the last one as `since`.',
    ),
    listAgain: flag(
      'Earlier changes are missing, because `since` is absent or too old: list all objects. The following lines contain every later change.',
    ),
    changes: list(
      ChangedObjectSchema,
      'Objects that have changed. Empty if nothing happened for some seconds.',
    ),
  },
  'Changes in the swarm.',
)

/** A WebSocket for the terminal of an exec. OpenAPI cannot describe it. */
export const execSocket = { route: 'GET /skep/v1/exec/{id}/ws', role: 'deploy' } as const

export const watchOperation = operation({
  route: 'GET /skep/v1/watch',
  role: 'view',
  tag: 'Status',
  id: 'SwarmWatch',
  stability: 'stable',
  summary: 'Watch the objects of the swarm',
  description:
    'Sends one JSON object per line, until the client disconnects. An object that changes often appears only in its newest form. The same messages come over a WebSocket, if the client asks for one.',
  query: {
    since: Type.Integer({
      format: 'int64',
      minimum: 0,
      description: '`version` of the last line that you have received, from any manager.',
    }),
    timeoutSeconds: Type.Integer({
      format: 'int64',
      minimum: 0,
      description: 'Ends the stream after this number of seconds.',
    }),
  },
  responses: jsonLinesResponse(WatchMessageSchema, 'The changes, one `WatchMessage` per line.'),
})
