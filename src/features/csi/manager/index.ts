import type { ManagerPart } from '../../../manager/part.js'
import { createCsiLoop } from './csi-loop.js'
import { findClusterVolumeProblems, findUnconfirmedVolumeProblems } from './problems.js'

export const csiOnManager: ManagerPart = {
  loops: ({ nodeId, getCallee }) => [createCsiLoop({ ownNodeId: nodeId, getCallee })],
  findInSwarm: ({ view }) => ({
    problems: [...findClusterVolumeProblems(view), ...findUnconfirmedVolumeProblems(view)],
  }),
}
