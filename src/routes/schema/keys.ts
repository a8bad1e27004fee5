import { keyKinds, rotationSteps } from '../../model/cluster/key-rotation.js'
import { list, text, texts, type Spec } from '../../model/spec/schema.js'
import { operation } from './operation.js'
import { oneOf, optional, responseStruct, time, requestStruct } from './response.js'
import { ProblemRemedySchema } from './status.js'

const KeySchema = responseStruct(
  'StoredKey',
  {
    kind: oneOf(keyKinds, 'The kind of key.'),
    names: texts('The objects that have such a key.'),
    replacedBy: oneOf(['skep', 'user'], 'Whether a rotation replaces it, or only the user can.'),
    refusals: texts('What an authority has refused to close or revoke, with the remedy.'),
    remedies: list(
      ProblemRemedySchema,
      'What the user must do. For a key of Skep, it appears once that is replaced.',
    ),
  },
  'The keys of one kind that the managers hold.',
)

const RotationSchema = responseStruct(
  'KeyRotation',
  {
    startedAt: time('When it began.'),
    nextStep: optional(oneOf(rotationSteps, 'The step to send next. Absent once the rotation has finished.')),
    waitsFor: texts('What must happen before that step.'),
  },
  'The last rotation of the keys.',
)

const KeyListSchema = responseStruct(
  'KeyList',
  { keys: list(KeySchema, 'Only the kinds that this swarm has.'), rotation: optional(RotationSchema) },
  'The keys of a swarm. It contains no secret.',
)
export type KeyList = Spec<typeof KeyListSchema>

const RotationRequestSchema = requestStruct(
  'KeyRotationRequest',
  {
    step: oneOf(
      rotationSteps,
      '`root` starts a new rotation. Send its `nextStep` while the operation `rotate-keys` is `waiting`. The leader takes the other steps.',
    ),
    backupKey: optional(
      text('A new key, as `SWMKEY-1-…`. With a backup target, the steps `root` and `backups` need it.'),
    ),
  },
  'One step of a rotation of the keys.',
)

export const keyOperations = {
  list: operation({
    route: 'GET /skep/v1/keys',
    role: 'admin',
    tag: 'Access',
    id: 'KeyList',
    stability: 'experimental',
    summary: 'List the keys that the managers hold',
    description: 'It also shows the progress of their rotation.',
    responses: { 200: { description: 'The keys.', schema: KeyListSchema } },
  }),
  rotate: operation({
    route: 'POST /skep/v1/keys/rotate',
    role: 'admin',
    id: 'KeyRotate',
    stability: 'internal',
    summary: 'Run one step of a rotation of the keys',
    description:
      'A step that is done changes nothing. The step `swarm` replaces the unlock key, and ends the credentials of all users. So users cannot call this.',
    body: RotationRequestSchema,
    responses: { 204: 'The step is committed.' },
  }),
}
