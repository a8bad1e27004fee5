import { isReleasing } from '../../../model/cluster-volumes.js'
import type { UnconfirmedNode, Volume, VolumePublishStatus } from '../../../model/objects.js'
import { publishStatusOn } from '../../../manager/policy/cluster-volumes.js'

/** One CSI plugin call that the leader makes to bring a cluster volume closer to its desired state. */
export type CsiStep =
  | { readonly call: 'create' | 'delete'; readonly status?: undefined }
  | { readonly call: 'attach' | 'unmount' | 'detach'; readonly status: VolumePublishStatus }
  | { readonly call: 'confirm'; readonly status: UnconfirmedNode }

const callByState = {
  'pending-publish': 'attach',
  published: undefined,
  'pending-node-unpublish': 'unmount',
  'pending-controller-unpublish': 'detach',
} as const

/** Returns the CSI calls that a volume needs next, at most one per node. They can run in any order. */
export function stepsOf(volume: Volume): readonly CsiStep[] {
  const { spec, info, publishStatus = [], unconfirmed, pendingDelete } = volume
  if (info === undefined) return [{ call: 'create' }]
  if (unconfirmed !== undefined) {
    if (spec.Availability === 'pause') return []
    // The nodes that keep the volume come last, because their step attaches it again.
    const others = unconfirmed.filter(({ nodeId }) => !keeps(volume, nodeId))
    return (others.length > 0 ? others : unconfirmed).map((status) => ({ call: 'confirm', status }))
  }
  if (pendingDelete === true && publishStatus.length === 0) return [{ call: 'delete' }]
  return publishStatus.flatMap((status) => {
    const call = callByState[status.state]
    return call === undefined ? [] : { call, status }
  })
}

/** Whether the store has a task on this node that needs the volume. */
export function keeps(volume: Volume, nodeId: string): boolean {
  const status = publishStatusOn(volume, nodeId)
  return status !== undefined && !isReleasing(status)
}

/** Returns a key that distinguishes this step from the other steps for the same volume. */
export function stepKey({ call, status }: CsiStep): string {
  return status === undefined ? call : `${call} ${status.nodeId}`
}
