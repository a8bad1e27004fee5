import { defaultClusterPort, parseHostPort } from './cluster-port/addresses.js'
import type { Membership } from './membership/membership.js'
import type { RemoteManager } from './membership/remotes.js'
import type { Roles } from './roles/index.js'

export type LocalNodeState = 'inactive' | 'pending' | 'active' | 'error' | 'locked'

/** The data shown in the `Swarm` section of `docker info`. */
export interface NodeStatus {
  readonly state: LocalNodeState
  /** Absent until the node has a certificate that it can read. */
  readonly nodeId?: string
  readonly nodeAddr: string
  readonly error: string
  /** Whether this node serves the manager API. */
  readonly controlAvailable: boolean
  readonly remoteManagers: readonly RemoteManager[]
  readonly warnings: readonly string[]
  /** When the node's certificate expires, in Unix milliseconds. */
  readonly certificateExpiresMs?: number
}

export function buildStatus(state: LocalNodeState, error: string, roles: Roles | undefined): NodeStatus {
  if (roles === undefined)
    return { state, nodeAddr: '', error, controlAvailable: false, remoteManagers: [], warnings: [] }
  const { membership, worker, manager } = roles
  return {
    state,
    nodeId: membership.nodeId,
    nodeAddr: chooseNodeAddr(membership),
    error: error || manager.pauseReason || worker.agent.waitReason,
    // Report a manager as available even while it is still starting (`pending`). Otherwise `docker stack deploy` would
    // fail immediately.
    controlAvailable:
      (state === 'active' || state === 'pending') && manager.server?.raftStore.hasLog === true,
    remoteManagers: membership.managers.remotes.managers,
    warnings: [...(manager.server?.manager.warnings ?? []), ...worker.warnings],
    certificateExpiresMs: membership.keys.certificate.notAfterMs,
  }
}

/** Returns a manager's advertised address. For other nodes, or if there is none, returns the detected local address. */
function chooseNodeAddr({ state, identity }: Membership): string {
  const advertised = parseHostPort(state.advertiseAddr, defaultClusterPort)?.host ?? ''
  const hasAdvertised = advertised !== '' && advertised !== '0.0.0.0'
  return identity.role === 'manager' && hasAdvertised ? advertised : state.localAddr
}
