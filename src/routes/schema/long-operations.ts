import { operationKinds, operationStates, operationSteps } from '../../model/objects.js'
import { flag, int64, list, text, texts, type Spec } from '../../model/spec/schema.js'
import { timeoutSeconds } from './deployments.js'
import { operation } from './operation.js'
import { objectResponse, oneOf, openEnum, optional, responseStruct, time } from './response.js'

const OperationSchema = responseStruct(
  'Operation',
  {
    id: text('ID of the operation. That of a move or restore is also the ID of its volume move.'),
    kind: openEnum(operationKinds, 'What it does.'),
    subject: text('What it works on, such as volumes, replicas or a stack.'),
    author: optional(text('The user who has started it, if the swarm has recorded one.')),
    state: oneOf(operationStates, '`undone` means that it has failed or was cancelled.'),
    step: openEnum(operationSteps, 'The current step.'),
    message: text('What it does now. After its end: the result, and what stays.'),
    obstacle: optional(text('Why it makes no progress. The leader keeps trying.')),
    warnings: texts('What a user should know, even if it is `done`.'),
    doneBytes: int64('The bytes that it has copied.'),
    totalBytes: int64('The bytes that it copies, or 0 if that is unknown.'),
    childIds: texts('The operations that it has started.'),
    updatedAt: time('When it last changed.'),
  },
  'Long work that the leader does. It continues without the client, and after a change of leader.',
)
export type OperationResponse = Spec<typeof OperationSchema>

export const StartedOperationSchema = responseStruct(
  'StartedOperation',
  { operationId: text('The ID to wait for with `OperationInspect`.') },
  'An operation that has begun.',
)

const idText = 'ID of the operation.'
const responses = { 200: { description: 'The operation.', schema: OperationSchema } }

export const longOperations = {
  list: operation({
    route: 'GET /skep/v1/operations',
    role: 'view',
    id: 'OperationList',
    stability: 'experimental',
    summary: 'List operations',
    description: 'Lists the running and the recent long work, such as drains, restores and backups.',
    responses: objectResponse(
      'Operations',
      { operations: list(OperationSchema, 'The one that changed last comes first.') },
      'The operations that the caller may see.',
    ),
  }),
  inspect: operation({
    route: 'GET /skep/v1/operations/{id}',
    role: 'view',
    id: 'OperationInspect',
    stability: 'experimental',
    summary: 'Inspect an operation, or wait for it',
    description: 'A wait continues during a change of leader.',
    idText,
    query: {
      wait: flag(
        'Responds when `state` is no longer `running`, or the time is up. The HTTP status is 200 even for a failure.',
      ),
      whileStep: text('With `wait`, also responds as soon as `step` has another value than this.'),
      timeoutSeconds,
    },
    responses,
    errors: [404],
  }),
  cancel: operation({
    route: 'POST /skep/v1/operations/{id}/cancel',
    role: 'admin',
    id: 'OperationCancel',
    stability: 'experimental',
    summary: 'Cancel an operation',
    description: 'Undoes a drain, a move or a restore. `message` says what stays.',
    idText,
    responses,
    errors: [404],
  }),
}
