import { Type } from 'typebox'
import type { CsiVolume } from '../../model/cluster-volumes.js'
import type { VolumeInfo } from '../../model/objects.js'
import { Id, Lines, WholeNumber } from '../bounds.js'
import { defineCall } from './calls.js'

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

/**
 * Calls from the leader to a node's CSI plugin. All are safe to retry. `unmount` and `confirm` go to the node in question,
 * and all others to the leader's own node.
 */
export const csiCalls = {
  create: defineCall('create-cluster-volume', volume, VolumeInfoSchema),
  delete: defineCall('delete-cluster-volume', volume, Nothing),
  /** Returns the CSI publish context, which the node needs to mount the volume. */
  attach: defineCall('attach-cluster-volume', onNode, Texts),
  detach: defineCall('detach-cluster-volume', onNode, Nothing),
  /** Fails if a task on that node may still be using the volume. */
  unmount: defineCall('unmount-cluster-volume', volume, Nothing),
  /**
   * Fails if a task other than `taskIds` may still be using the volume. If there are none, also unmounts it. Returns the
   * plugin's ID for the node, or null if the node lacks the plugin.
   */
  confirm: defineCall(
    'confirm-cluster-volume',
    Type.Object({ volume, taskIds: Type.Array(Id) }),
    Type.Union([Text, Type.Null()]),
  ),
}
