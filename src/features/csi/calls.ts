import { Type } from 'typebox'
import type { CsiVolume } from '../../model/volumes/cluster-volumes.js'
import type { VolumeInfo } from '../../model/objects.js'
import { Id, Lines, WholeNumber } from '../../wire/bounds.js'
import { defineNodeCall, kilobytes, megabytes } from '../../wire/rpc/index.js'

/** The volume's fields are not validated here, because the managers have already validated them. */
const volume = Type.Unsafe<CsiVolume>({ type: 'object' })
const onNode = Type.Object({ volume, pluginNodeId: Type.String() })
const Nothing = Type.Null()

/** Strings from a CSI plugin are limited in size, because they are written to the Raft log. */
const Text = Lines(16 * 1024)
const Texts = Type.Unsafe<Record<string, string>>({
  type: 'object',
  additionalProperties: Text,
  maxProperties: 256,
})
const VolumeInfoSchema = Type.Unsafe<VolumeInfo>(
  Type.Object({
    capacityBytes: WholeNumber,
    volumeContext: Texts,
    volumeId: Text,
    accessibleTopology: Type.Array(Type.Object({ Segments: Texts })),
  }),
)

/** The time for a plugin's operation. Source: moby/swarmkit manager/csi/manager.go. */
export const csiTimeoutMs = 15_000
const limits = {
  requestBytes: 8 * megabytes,
  replyBytes: 256 * kilobytes,
  timeoutMs: csiTimeoutMs,
  perPeer: 64,
}

/**
 * Calls from the leader to a node's CSI plugin. All are safe to retry. `unmount` and `confirm` go to the node that may
 * have the volume mounted, and all others to the leader's own node.
 */
export const csiCalls = {
  create: defineNodeCall({ name: 'create-cluster-volume', request: volume, reply: VolumeInfoSchema, limits }),
  delete: defineNodeCall({ name: 'delete-cluster-volume', request: volume, reply: Nothing, limits }),
  /** Returns the CSI publish context, which the node needs to mount the volume. */
  attach: defineNodeCall({ name: 'attach-cluster-volume', request: onNode, reply: Texts, limits }),
  detach: defineNodeCall({ name: 'detach-cluster-volume', request: onNode, reply: Nothing, limits }),
  /** Fails if a task on that node may still be using the volume. */
  unmount: defineNodeCall({ name: 'unmount-cluster-volume', request: volume, reply: Nothing, limits }),
  /**
   * Asks a node whether it uses the volume, after a restore or recovery of the swarm has lost track of that. Fails if a
   * task other than `taskIds` may still be using the volume. If no task uses it, also unmounts it. Returns the plugin's
   * ID for the node, or null if the node lacks the plugin.
   */
  confirm: defineNodeCall({
    name: 'confirm-cluster-volume',
    request: Type.Object({ volume, taskIds: Type.Array(Id) }),
    reply: Type.Union([Text, Type.Null()]),
    limits,
  }),
}
