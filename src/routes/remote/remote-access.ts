import { getCluster, type ClusterView } from '../../model/cluster/cluster-of.js'
import { SwarmError } from '../../model/errors.js'

/**
 * The swarm label that lets a manager's API reach task containers on other nodes (`exec`, `attach`, `logs`, `inspect`,
 * `top`, `stats`, `kill`). The default is `on`, because anyone with access to that API can already run anything on any node as
 * a service.
 */
const remoteAccessLabel = 'skep.remote-access'

/** @throws {SwarmError} PermissionDenied if the swarm has the label `skep.remote-access=off`. */
export function mustAllowRemoteAccess(view: ClusterView): void {
  if (getCluster(view)?.spec.Labels?.[remoteAccessLabel] !== 'off') return
  throw new SwarmError(
    'PermissionDenied',
    `containers on other nodes cannot be reached, because the swarm's label ${remoteAccessLabel} is off`,
  )
}
