import type { NodeRole } from '../../ca/index.js'

/**
 * Docker's error texts for operations that a node's state does not allow.
 * Source: moby daemon/cluster/errors.go, swarm.go.
 */

const notManager = 'This node is not a swarm manager. '

export const alreadyInSwarmText =
  'This node is already part of a swarm. Use "docker swarm leave" to leave this swarm and join another one.'

/** The error for a request to a manager that autolock has locked. */
export const lockedText =
  'Swarm is encrypted and needs to be unlocked before it can be used. Please use "docker swarm unlock" to unlock it.'

export const joinTimeoutText =
  'Timeout was reached before node joined. The attempt to join the swarm will continue in the background. Use the "docker info" command to see the current swarm status of your node.'

/**
 * Returns the error message for a manager-only request that reaches a node that is not a working manager.
 * @param role the role in the node's certificate. A joining node has none yet, and counts as a worker.
 */
export function explainNoManager(
  state: 'inactive' | 'pending' | 'active' | 'error' | 'locked',
  role: NodeRole = 'worker',
): string {
  switch (state) {
    case 'inactive':
    case 'error':
      return `${notManager}Use "docker swarm init" or "docker swarm join" to connect this node to swarm and try again.`
    case 'locked':
      return lockedText
    case 'pending':
    case 'active':
      return role === 'manager'
        ? `${notManager}Manager is being prepared or has trouble connecting to the cluster.`
        : `${notManager}Worker nodes can't be used to view or modify cluster state. Please run this command on a manager node or promote the current node to a manager.`
    default:
      return state satisfies never
  }
}

/** The numbers of reachable and unreachable managers, as seen by a manager that is asked to leave. */
export interface ManagerCounts {
  readonly reachable: number
  readonly unreachable: number
}

/**
 * Returns the error text for `docker swarm leave` without `--force` on a manager.
 * @param counts undefined if this manager cannot determine which managers are reachable.
 */
export function leaveRefusal(state: string, counts: ManagerCounts | undefined): string {
  if (state === 'locked') {
    return 'Swarm is encrypted and locked. Please unlock it first or use `--force` to ignore this message.'
  }
  const participating = 'You are attempting to leave the swarm on a node that is participating as a manager. '
  const onlyWay =
    'The only way to restore a swarm that has lost consensus is to reinitialize it with `--force-new-cluster`. Use `--force` to suppress this message.'
  if (counts === undefined)
    return `${participating}Doing so may lose the consensus of your cluster. ${onlyWay}`
  const { reachable, unreachable } = counts
  if (reachable <= 1 && unreachable === 0) {
    return `${participating}Removing the last manager erases all current state of the swarm. Use \`--force\` to ignore this message. `
  }
  if (reachable - 2 <= unreachable) {
    return `${participating}Removing this node leaves ${reachable - 1} managers out of ${reachable + unreachable}. Without a Raft quorum your swarm will be inaccessible. ${onlyWay}`
  }
  return `${participating}${onlyWay}`
}
