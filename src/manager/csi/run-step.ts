import type { Duplex } from 'node:stream'
import type { Volume, VolumePublishStatus } from '../../model/objects.js'
import { csiVolumeOf, setPublishStatus } from '../../store/cluster-volumes.js'
import { hostnameOf } from '../../store/local-images.js'
import type { Tx, View } from '../../store/store.js'
import { invoke, type Callee } from '../../wire/transfer/calls.js'
import { csiCalls } from '../../wire/transfer/csi-calls.js'
import type { CsiStep } from './steps.js'

export interface CsiAccess {
  /** The ID of the leader's node. As in Docker, the CSI plugin on that node acts as the controller. */
  readonly ownNodeId: string
  readonly openTunnel: (nodeId: string, purpose: string) => Promise<Duplex>
}

/** Writes the result of a CSI plugin call to the store. @param current the volume as read in `tx`. */
export type RecordOutcome = (tx: Tx, current: Volume) => void

/**
 * Makes the CSI plugin call for one step, and returns a function that writes the outcome to the store.
 * @throws {SwarmError} with the node's name and the plugin's error, or if the node cannot be reached.
 */
export async function runStep(
  { ownNodeId, openTunnel }: CsiAccess,
  view: View,
  stored: Volume,
  { call, status }: CsiStep,
  signal: AbortSignal,
): Promise<RecordOutcome> {
  const calleeOf = (nodeId: string): Callee => {
    const node = view.nodes.get(nodeId)
    return { name: node === undefined ? nodeId : hostnameOf(node), openTunnel: () => openTunnel(nodeId, '') }
  }
  const peer = calleeOf(ownNodeId)
  const volume = csiVolumeOf(view, stored)
  const onNode = { volume, pluginNodeId: status?.pluginNodeId ?? '' }
  switch (call) {
    case 'create': {
      const info = await invoke({ peer, call: csiCalls.create, args: volume }, signal)
      return (tx, { id }) => tx.update('volumes', id, { info, error: undefined })
    }
    case 'delete':
      await invoke({ peer, call: csiCalls.delete, args: volume }, signal)
      return (tx, { id }) => tx.remove('volumes', id)
    case 'attach': {
      const publishContext = await invoke({ peer, call: csiCalls.attach, args: onNode }, signal)
      return advance(status, { state: 'published', publishContext })
    }
    case 'unmount':
      // Skip the unmount only if the node was removed from the swarm. An unreachable node may still write to the
      // volume.
      if (view.nodes.get(status.nodeId) !== undefined)
        await invoke({ peer: calleeOf(status.nodeId), call: csiCalls.unmount, args: volume }, signal)
      return advance(status, { state: 'pending-controller-unpublish' })
    case 'detach':
      await invoke({ peer, call: csiCalls.detach, args: onNode }, signal)
      return (tx, current) => setPublishStatus(tx, current, status.nodeId)
    default:
      return call satisfies never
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
export function recordFailure({ status }: CsiStep, error: string): RecordOutcome {
  return (tx, current) => {
    if ((status ?? current).error === error) return
    if (status === undefined) tx.update('volumes', current.id, { error })
    else setPublishStatus(tx, current, status.nodeId, { ...status, error })
  }
}
