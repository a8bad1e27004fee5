import type { Node, Volume, VolumePublishStatus } from '../objects.js'

/** A cluster volume, with everything that a node needs to call its CSI plugin. */
export interface CsiVolume extends Pick<Volume, 'id' | 'spec' | 'info'> {
  /** The contents of the volume's secrets, by the key that the plugin expects. Never store or log them. */
  readonly secrets: Readonly<Record<string, string>>
}

/** A cluster volume that the plugin's controller has attached to a node, so that the node can mount it. */
export interface AttachedVolume extends CsiVolume {
  readonly publishContext: Readonly<Record<string, string>>
}

/** Whether the volume must never be attached to two nodes. */
export function isExclusive({ spec }: Volume): boolean {
  const { Scope, Sharing = 'none' } = spec.AccessMode ?? {}
  return Scope !== 'multi' || Sharing === 'none'
}

/** Whether tasks on several nodes may use the volume at once, without a limit on writers. */
export function isFreelyShared(volume: Volume): boolean {
  return !isExclusive(volume) && volume.spec.AccessMode?.Sharing !== 'onewriter'
}

/** Whether the volume is being released from a node: no task there needs it, but it may still be attached. */
export function isReleasing({ state }: VolumePublishStatus): boolean {
  return state === 'pending-node-unpublish' || state === 'pending-controller-unpublish'
}

/**
 * Returns a volume's new publish status once no task on the node uses it. A volume whose attach is still pending gets
 * detached too, because the attach may already have succeeded.
 */
export function markReleased(status: VolumePublishStatus): VolumePublishStatus {
  if (isReleasing(status)) return status
  const { error: _, state, ...rest } = status
  return { ...rest, state: state === 'published' ? 'pending-node-unpublish' : 'pending-controller-unpublish' }
}

/**
 * Returns a volume's new publish status when a task needs it on a node that was about to give it up. If the detach may
 * already have begun, the volume is attached again. Otherwise it simply goes back to `published`.
 */
export function markReclaimed(status: VolumePublishStatus): VolumePublishStatus {
  if (!isReleasing(status)) return status
  const { error: _, state, ...rest } = status
  return { ...rest, state: state === 'pending-node-unpublish' ? 'published' : 'pending-publish' }
}

/** Whether the plugin `name`, such as `ceph:latest`, is the volume's driver. The spec may omit `:latest`. */
export function isVolumePlugin({ spec }: Pick<Volume, 'spec'>, name: string | undefined): boolean {
  return name === spec.Driver.Name || name === `${spec.Driver.Name}:latest`
}

/** Returns what the volume's plugin reports about a node, or undefined if the node lacks the plugin. */
export function findNodePlugin({ description }: Node, volume: Volume) {
  return description?.CSIInfo?.find(({ PluginName }) => isVolumePlugin(volume, PluginName))
}
