import type { ManagerPart } from '../../../manager/part.js'
import { csiLoop } from './csi-loop.js'
import { clusterVolumeProblems, unconfirmedVolumeProblems } from './problems.js'

export const csiOnManager: ManagerPart = {
  loops: ({ nodeId, getCallee }) => [csiLoop({ ownNodeId: nodeId, getCallee })],
  findInSwarm: ({ view }) => ({
    problems: [...clusterVolumeProblems(view), ...unconfirmedVolumeProblems(view)],
  }),
}
