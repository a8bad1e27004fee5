import type { Volume, VolumePublishStatus } from '../../model/objects.js'

/** One CSI plugin call that the leader makes to bring a cluster volume closer to its desired state. */
export type CsiStep =
  | { readonly call: 'create' | 'delete'; readonly status?: undefined }
  | { readonly call: 'attach' | 'unmount' | 'detach'; readonly status: VolumePublishStatus }

const callByState = {
  'pending-publish': 'attach',
  published: undefined,
  'pending-node-unpublish': 'unmount',
  'pending-controller-unpublish': 'detach',
} as const

/** Returns the CSI calls that a volume needs next, at most one per node. They can run in any order. */
export function stepsOf({ info, publishStatus = [], pendingDelete }: Volume): readonly CsiStep[] {
  if (info === undefined) return [{ call: 'create' }]
  if (pendingDelete === true && publishStatus.length === 0) return [{ call: 'delete' }]
  return publishStatus.flatMap((status) => {
    const call = callByState[status.state]
    return call === undefined ? [] : { call, status }
  })
}

/** Returns a key that distinguishes this step from the other steps for the same volume. */
export function stepKey({ call, status }: CsiStep): string {
  return `${call} ${status?.nodeId ?? ''}`
}
