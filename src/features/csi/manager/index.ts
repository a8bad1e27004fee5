import type { ManagerPart } from '../../../manager/part.js'
import { createCsiLoop } from './csi-loop.js'
import { findClusterVolumeProblems, findUnconfirmedVolumeProblems } from './problems.js'

/**
 * The manager's side of cluster volumes: the control loop that calls CSI plugins, and the problems for `skep status`.
 */
export const csiOnManager: ManagerPart = {
  loops: ({ nodeId, getCallee }) => [createCsiLoop({ ownNodeId: nodeId, getCallee })],
  findInSwarm: ({ view }) => ({
    problems: [...findClusterVolumeProblems(view), ...findUnconfirmedVolumeProblems(view)],
  }),
}
