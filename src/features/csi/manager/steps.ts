// Plans and runs the CSI calls that a cluster volume needs: create, attach to a node, unmount, detach and delete.
// `csi-loop.ts` runs them one at a time. "Attach" is CSI's ControllerPublishVolume.

import { isReleasing } from '../../../model/volumes/cluster-volumes.js'
import { hasCode } from '../../../model/errors.js'
import type { UnconfirmedNode, Volume, VolumePublishStatus } from '../../../model/objects.js'
import { toCsiVolume, findPublishStatus, setPublishStatus } from '../../../manager/policy/cluster-volumes.js'
import { isDead } from '../../../model/tasks/task-predicates.js'
import type { Tx, View } from '../../../store/store.js'
import type { Callee, CalleeOf } from '../../../wire/rpc/index.js'
import { csiCalls } from '../calls.js'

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

export interface CsiAccess {
  /** The ID of the leader's node. As in Docker, the CSI plugin on that node acts as the controller. */
  readonly ownNodeId: string
  readonly getCallee: CalleeOf
}

/** Writes the result of a CSI plugin call to the store. @param current the volume as read in `tx`. */
export type RecordOutcome = (tx: Tx, current: Volume) => void

/** Returns the CSI calls that a volume needs next, at most one per node. They can run in any order. */
export function planSteps(volume: Volume): readonly CsiStep[] {
  const { spec, info, publishStatus = [], unconfirmed, pendingDelete } = volume
  if (info === undefined) return [{ call: 'create' }]
  if (unconfirmed !== undefined) {
    if (spec.Availability === 'pause') return []
    // Confirm the nodes that still need the volume last, because their step attaches the volume again.
    const others = unconfirmed.filter(({ nodeId }) => !isNeededOn(volume, nodeId))
    return (others.length > 0 ? others : unconfirmed).map((status) => ({ call: 'confirm', status }))
  }
  if (pendingDelete === true && publishStatus.length === 0) return [{ call: 'delete' }]
  return publishStatus.flatMap((status) => {
    const call = callByState[status.state]
    return call === undefined ? [] : { call, status }
  })
}

/** Whether the volume is meant to stay attached to this node, because a task there needs it. */
function isNeededOn(volume: Volume, nodeId: string): boolean {
  const status = findPublishStatus(volume, nodeId)
  return status !== undefined && !isReleasing(status)
}

/** Returns a key that distinguishes this step from the other steps for the same volume. */
export function stepKey({ call, status }: CsiStep): string {
  return status === undefined ? call : `${call} ${status.nodeId}`
}

/**
 * Makes the CSI plugin call for one step, and returns a function that writes the outcome to the store.
 * @throws {SwarmError} with the node's name and the plugin's error, or if the node cannot be reached.
 */
export async function runStep(
  { ownNodeId, getCallee }: CsiAccess,
  view: View,
  stored: Volume,
  { call, status }: CsiStep,
  signal: AbortSignal,
): Promise<RecordOutcome> {
  const controller = getCallee(ownNodeId)
  const volume = toCsiVolume(view, stored)
  const onNode = { volume, pluginNodeId: status?.pluginNodeId ?? '' }
  switch (call) {
    case 'create': {
      const info = await controller.call(csiCalls.create, volume, { signal })
      return (tx, { id }) => tx.update('volumes', id, { info, error: undefined })
    }
    case 'delete':
      await controller.call(csiCalls.delete, volume, { signal })
      return (tx, { id }) => tx.remove('volumes', id)
    case 'attach': {
      const publishContext = await controller.call(csiCalls.attach, onNode, { signal })
      return advance(status, { state: 'published', publishContext })
    }
    case 'unmount':
      // Skip the unmount only if the node was removed from the swarm. An unreachable node may still write to the
      // volume.
      if (view.nodes.get(status.nodeId) !== undefined)
        await getCallee(status.nodeId).call(csiCalls.unmount, volume, { signal })
      return advance(status, { state: 'pending-controller-unpublish' })
    case 'detach':
      await controller.call(csiCalls.detach, onNode, { signal })
      return (tx, current) => setPublishStatus(tx, current, status.nodeId)
    case 'confirm':
      return confirm({ controller, node: getCallee(status.nodeId) }, view, stored, status, signal)
    default:
      return call satisfies never
  }
}

/**
 * Corrects the store's record of a volume for one node, after a restore or recovery of the swarm may have left it out
 * of date. The node confirms that only tasks known to the store use the volume. The CSI controller then attaches the
 * volume if there are such tasks, and otherwise detaches it.
 */
async function confirm(
  peers: { readonly controller: Callee; readonly node: Callee },
  view: View,
  stored: Volume,
  { nodeId, pluginNodeId: formerId }: UnconfirmedNode,
  signal: AbortSignal,
): Promise<RecordOutcome> {
  const volume = toCsiVolume(view, stored)
  const tasks = view.tasks.by('volume', stored.id).filter((task) => task.nodeId === nodeId && !isDead(task))
  const args = { volume, taskIds: tasks.map(({ id }) => id) }
  const currentId =
    view.nodes.get(nodeId) === undefined ? null : await peers.node.call(csiCalls.confirm, args, { signal })
  const keptId = isNeededOn(stored, nodeId) ? currentId : null
  const on = (pluginNodeId: string) => ({ volume, pluginNodeId })
  // The two IDs differ if the node was restored on another machine.
  for (const id of new Set([formerId ?? null, currentId])) {
    // Never detach an ID that belongs to another node. A malicious node could report that ID as its own, to cut off a
    // node that is still writing.
    const isOfOther = stored.unconfirmed?.some(
      (other) => other.nodeId !== nodeId && other.pluginNodeId === id,
    )
    if (id === null || id === keptId || isOfOther === true) continue
    await peers.controller.call(csiCalls.detach, on(id), { signal }).catch((error: unknown) => {
      // Most of these nodes never had the volume, and some plugins report that as an error.
      const isUnknown = error instanceof Error && hasCode(error.cause, 'NotFound')
      if (!isUnknown || findPublishStatus(stored, nodeId) !== undefined) throw error
    })
  }
  const status =
    keptId === null
      ? undefined
      : ({
          nodeId,
          pluginNodeId: keptId,
          state: 'published',
          publishContext: await peers.controller.call(csiCalls.attach, on(keptId), { signal }),
        } as const)
  return (tx, current) => {
    const others = current.unconfirmed?.filter((other) => other.nodeId !== nodeId) ?? []
    setPublishStatus(tx, current, nodeId, status)
    tx.update('volumes', current.id, { unconfirmed: others.length > 0 ? others : undefined })
  }
}

function advance(
  { error: _error, ...status }: VolumePublishStatus,
  change: Partial<VolumePublishStatus>,
): RecordOutcome {
  return (tx, current) => setPublishStatus(tx, current, status.nodeId, { ...status, ...change })
}

/**
 * Returns a function that saves the error of a failed CSI call, so that tasks and `docker volume inspect` can show it.
 * It skips the write if the same error is already stored.
 */
export function recordFailure({ call, status }: CsiStep, error: string): RecordOutcome {
  return (tx, current) => {
    if ((status ?? current).error === error) return
    if (status === undefined) tx.update('volumes', current.id, { error })
    else if (call === 'confirm') {
      const unconfirmed = current.unconfirmed?.map((entry) =>
        entry.nodeId === status.nodeId ? { ...entry, error } : entry,
      )
      tx.update('volumes', current.id, { unconfirmed })
    } else setPublishStatus(tx, current, status.nodeId, { ...status, error })
  }
}
