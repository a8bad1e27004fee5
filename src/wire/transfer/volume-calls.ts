import { Type, type Static } from 'typebox'
import { volumeNamePattern } from '../../model/volume-move.js'
import { ContainerName, Id, Time, WholeNumber } from '../bounds.js'
import { defineCall } from './calls.js'

const Name = Type.String({ pattern: volumeNamePattern.source })
const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
const Size = Type.Object({ bytes: Bytes, inodes: WholeNumber })
const Labels = Type.Record(Type.String(), Type.String())
const Nothing = Type.Null()
const copy = { moveId: Name, name: Name }

const NodeVolumeSchema = Type.Object({
  name: Type.String(),
  driver: Type.String(),
  sizeBytes: Type.Optional(Bytes),
  /** The names of the standalone containers that mount the volume, running or not. */
  containers: Type.Array(Type.String()),
})
export type NodeVolume = Static<typeof NodeVolumeSchema>

const DataFactsSchema = Type.Object({
  isLocal: Type.Boolean(),
  exists: Type.Boolean(),
  hasFiles: Type.Optional(Type.Boolean()),
  stamp: Type.Optional(Type.Object({ id: Id, atMs: Time })),
  writer: Type.Optional(ContainerName),
})

/** Calls from managers to nodes about volumes. `NodeVolumes` and `DataInspector` describe each call. All are safe to retry. */
export const volumeCalls = {
  list: defineCall('list-volumes', Nothing, Type.Array(NodeVolumeSchema)),
  inspect: defineCall(
    'inspect-data',
    Type.Array(Type.Object({ type: Type.Enum(['volume', 'bind']), source: Type.String() })),
    Type.Array(DataFactsSchema),
  ),
  checkSource: defineCall(
    'check-volume-source',
    Type.Object({ name: Name }),
    Type.Object({ size: Size, labels: Labels, userMapping: Type.String() }),
  ),
  checkTarget: defineCall(
    'check-volume-target',
    Type.Object({
      ...copy,
      labels: Labels,
      replace: Type.Boolean(),
      size: Size,
      userMapping: Type.String(),
    }),
    Nothing,
  ),
  send: defineCall('send-volume', Type.Object(copy), Nothing),
  receive: defineCall('receive-volume', Type.Object(copy), Nothing),
  install: defineCall(
    'install-volume',
    Type.Object({ ...copy, replace: Type.Boolean() }),
    Type.Object({ backup: Type.Optional(Name) }),
  ),
  cleanUp: defineCall('clean-up-volume', Type.Object({ ...copy, undo: Type.Boolean() }), Nothing),
}

export type ArgsOf<Name extends keyof typeof volumeCalls> = Static<
  (typeof volumeCalls)[Name]['args']['schema']
>
