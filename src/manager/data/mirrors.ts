// A "mirror" is a copy that its replica rebuilds from another node's copy, the "origin". A feature says which copy is
// the origin (`LocalVolume.activeReplica`). A mirror may be behind, so it is no place for other services.
import { clusterVersion, replicaRolesFeature } from '../../model/cluster/cluster-version.js'
import type { Copy, LocalVolume } from '../../model/objects.js'
import { parseServiceName, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import type { View } from '../../store/schema.js'

/** Returns the replica that serves from a copy, if its service's other replicas only mirror that copy. */
export function findActiveReplica(view: View, copy: LocalVolume): string | undefined {
  // While a manager is too old for the copy's field, only the tasks have a role.
  const replicas =
    clusterVersion(view) >= replicaRolesFeature.since
      ? [copy.activeReplica]
      : view.tasks
          .by('localVolume', volumeKey(copy))
          .flatMap((task) => (task.replicaRole === 'active' ? replicaName(task) : []))
  return copy.users.find((replica) => replicas.includes(replica))
}

/** Returns the copy that this one mirrors. Undefined if it is no mirror. */
export function findOrigin(view: View, copy: Copy): LocalVolume | undefined {
  const copies = view.localVolumes.by('volume', volumeKey(copy))
  const serviceNames = copies.find(({ nodeId }) => nodeId === copy.nodeId)?.users.map(parseServiceName) ?? []
  return copies.find((other) => {
    const active = other.nodeId === copy.nodeId ? undefined : findActiveReplica(view, other)
    return active !== undefined && serviceNames.includes(parseServiceName(active))
  })
}

export const isMirror = (view: View, copy: Copy): boolean => findOrigin(view, copy) !== undefined

/** Replaces each mirror with its origin, unless it is the service's own. */
export function preferOrigins(
  view: View,
  serviceName: string,
  copies: readonly LocalVolume[],
): readonly LocalVolume[] {
  const isOwn = ({ users }: LocalVolume) => users.some((replica) => parseServiceName(replica) === serviceName)
  return [...new Set(copies.map((copy) => (isOwn(copy) ? copy : (findOrigin(view, copy) ?? copy))))]
}
