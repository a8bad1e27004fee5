import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { surveyLimits } from '../../model/volumes/leftovers.js'
import { restoredNamePattern, volumeNamePattern } from '../../model/volumes/volume-move.js'
import { ContainerName, Id, markerFields, Time, WholeNumber } from '../bounds.js'
import { defineCall, defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

const Name = Type.String({ pattern: volumeNamePattern.source })
const NameOrPath = Type.String({ pattern: restoredNamePattern.source })
export const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })
const Size = Type.Object({ bytes: Bytes, inodes: WholeNumber })
const Labels = Type.Record(Type.String(), Type.String())
const Stamp = Type.String({ maxLength: 64 })
const Nothing = Type.Null()
/**
 * Identifies a staging volume: the temporary volume into which a move copies one volume or path, before it is
 * installed.
 */
export const moveCopy = { moveId: Name, name: NameOrPath }
export const DataName = Type.Object({ type: Type.Enum(['volume', 'bind']), source: Type.String() })

const NodeVolumeSchema = Type.Object({
  name: Type.String(),
  driver: Type.String(),
  /** The driver's options, which may hold a password. Absent if the volume has none. */
  options: Type.Optional(Labels),
  sizeBytes: Type.Optional(Bytes),
  /** The stack whose task has created the volume. */
  stackName: Type.Optional(Type.String()),
  /** The names of the standalone containers that mount the volume, running or not. */
  containers: Type.Array(Type.String()),
  /** The tasks whose containers mount it, running or not. Absent before cluster version 4. */
  taskIds: Type.Optional(Type.Array(Type.String())),
  /** See `VolumeFiles.readChangeTime`. */
  changedAtMs: Type.Optional(Time),
})
export type NodeVolume = Spec<typeof NodeVolumeSchema>

const DataFactsSchema = Type.Object({
  isLocal: Type.Boolean(),
  exists: Type.Boolean(),
  isPlain: Type.Optional(Type.Boolean()),
  hasFiles: Type.Optional(Type.Boolean()),
  isBlank: Type.Optional(Type.Boolean()),
  isUnwritten: Type.Optional(Type.Boolean()),
  disk: Type.Optional(Id),
  marker: Type.Optional(Type.Object({ id: Id, ...markerFields })),
  writer: Type.Optional(ContainerName),
})

/** The time limit of a move, a backup, a check or a restore. The first transfer of a large volume can take more than a day. */
export const maxTransferMs = 48 * 3600_000

/** A step of a move may read or flush a whole volume before it replies. */
const moveLimits = {
  requestBytes: 512 * kilobytes,
  replyBytes: kilobytes,
  timeoutMs: 60 * 60_000,
  // Far more than one stack can use, so that one stack cannot block the others.
  perPeer: 64,
}
const stallMs = 5 * 60_000

/** Calls from managers to nodes about volumes. `NodeVolumes` and `DataInspector` describe each call. All are safe to retry. */
export const volumeCalls = {
  list: defineNodeCall({
    name: 'list-volumes',
    // `paths` are the bind-mounted directories that hold services' data. The reply also lists the old files that a move
    // or restore has renamed and left next to them.
    request: Type.Object({
      paths: Type.Array(Type.String()),
      /** Paths that may be leftovers. The reply lists those that exist. */
      leftPaths: Type.Optional(Type.Array(Type.String())),
      skipSizes: Type.Boolean(),
      /** Default: all. */
      names: Type.Optional(Type.Array(Type.String())),
      /** A `StackFilter`. Default: the volumes of all stacks, and of none. */
      stack: Type.Optional(Type.Object({ name: Type.String(), usedVolumes: Type.Array(Type.String()) })),
    }),
    reply: Type.Array(NodeVolumeSchema),
    // The timeout must allow the node to measure its volumes.
    limits: { requestBytes: megabytes, replyBytes: 2 * megabytes, timeoutMs: 25_000, perPeer: 2 },
  }),
  inspect: defineNodeCall({
    name: 'inspect-data',
    request: Type.Array(DataName),
    reply: Type.Array(DataFactsSchema),
    limits: { requestBytes: 4 * megabytes, replyBytes: megabytes, timeoutMs: 10_000, perPeer: 8 },
  }),
  /**
   * Returns the `RepoDigests` of a tag in the node's engine. If Docker Compose ran the service before, that image has
   * probably written its existing data.
   */
  repoDigests: defineNodeCall({
    name: 'read-repo-digests',
    request: Type.Object({ image: Type.String() }),
    reply: Type.Array(Type.String()),
    limits: { requestBytes: 8 * kilobytes, replyBytes: 64 * kilobytes, timeoutMs: 10_000, perPeer: 8 },
  }),
  markOld: defineNodeCall({
    name: 'mark-old-data',
    request: Type.Object({ name: DataName, oldSinceMs: Time }),
    reply: Nothing,
    limits: { requestBytes: 64 * kilobytes, replyBytes: kilobytes, timeoutMs: 10_000, perPeer: 8 },
  }),
  remove: defineNodeCall({
    name: 'remove-volume',
    // The stopped containers that mount the volume must be removed first. With `keepsOthers`, their anonymous volumes
    // are kept.
    request: Type.Object({ name: Name, keepsOthers: Type.Boolean() }),
    reply: Nothing,
    limits: { requestBytes: 8 * kilobytes, replyBytes: kilobytes, timeoutMs: 600_000, perPeer: 8 },
  }),
  /** Returns a `Survey`. */
  survey: defineNodeCall({
    name: 'survey-volume',
    request: Type.Object({ name: Name, readsContents: Type.Boolean() }),
    reply: Type.Object({
      stamp: Stamp,
      files: Type.Array(Type.String({ maxLength: 32 }), { maxItems: surveyLimits.files }),
      isComplete: Type.Boolean(),
    }),
    limits: { requestBytes: 8 * kilobytes, replyBytes: 4 * megabytes, timeoutMs: 600_000, perPeer: 8 },
  }),
  removeUnchanged: defineNodeCall({
    name: 'remove-unchanged-volume',
    request: Type.Object({ name: Name, stamp: Type.Optional(Stamp) }),
    reply: Type.Boolean(),
    limits: { requestBytes: 8 * kilobytes, replyBytes: kilobytes, timeoutMs: 600_000, perPeer: 8 },
  }),
  checkSource: defineNodeCall({
    name: 'check-volume-source',
    request: Type.Object({ name: NameOrPath }),
    reply: Type.Object({ size: Size, labels: Labels, userMapping: Type.String() }),
    limits: { ...moveLimits, replyBytes: 64 * kilobytes },
  }),
  checkTarget: defineNodeCall({
    name: 'check-volume-target',
    request: Type.Object({
      ...moveCopy,
      labels: Labels,
      replace: Type.Boolean(),
      size: Size,
      /** Creates no staging volume. */
      isDryRun: Type.Optional(Type.Boolean()),
      /** Absent for a restore. */
      userMapping: Type.Optional(Type.String()),
    }),
    /** True if the volume has files there, and `replace` is false. */
    reply: Type.Object({ needsReplace: Type.Boolean() }),
    limits: { ...moveLimits, timeoutMs: 60_000 },
  }),
  send: defineNodeCall({
    name: 'send-volume',
    request: Type.Object(moveCopy),
    reply: Nothing,
    limits: { ...moveLimits, timeoutMs: 60_000 },
    streams: { output: true, stallMs },
  }),
  receive: defineNodeCall({
    name: 'receive-volume',
    request: Type.Object(moveCopy),
    reply: Nothing,
    limits: moveLimits,
    streams: { input: true, stallMs },
  }),
  install: defineNodeCall({
    name: 'install-volume',
    request: Type.Object({ ...moveCopy, replace: Type.Boolean() }),
    reply: Type.Object({ setAside: Type.Optional(NameOrPath) }),
    limits: moveLimits,
  }),
  cleanUp: defineNodeCall({
    name: 'clean-up-volume',
    request: Type.Object({ ...moveCopy, undo: Type.Boolean() }),
    reply: Nothing,
    limits: moveLimits,
  }),
}

export const VolumeRemovalSchema = Type.Object({ name: Type.String({ maxLength: 1000 }), atMs: Time })
/**
 * Describes a user's `docker volume rm`. `atMs` comes from the node's clock, like the times in that node's data
 * markers.
 */
export type VolumeRemoval = Spec<typeof VolumeRemovalSchema>

/** A node tells the leader that a user has removed one of its volumes. It is safe to repeat. */
export const volumeRemovedCall = defineCall({
  name: 'volume-removed',
  callers: ['manager', 'worker'],
  servedBy: 'manager',
  request: VolumeRemovalSchema,
  reply: Nothing,
  limits: { requestBytes: 8 * kilobytes, replyBytes: kilobytes, timeoutMs: 10_000, perPeer: 4 },
})

export type ArgsOf<Name extends keyof typeof volumeCalls> = Spec<
  (typeof volumeCalls)[Name]['request']['schema']
>
