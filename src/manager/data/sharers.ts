// Takes the services that share a volume with an active-passive service along when its other replica takes over.
import type { LocalVolume, RecordedMount, Task } from '../../model/objects.js'
import { findDatabaseMount } from '../../model/volumes/database-mounts.js'
import {
  buildReplicaIdentity,
  isWithin,
  parseServiceName,
  parseSlot,
  replicaName,
  volumeKey,
} from '../../model/volumes/local-volumes.js'
import type { Tx, View } from '../../store/store.js'
import { needSeparateCopies } from './choices.js'
import { findReplicaService, replaceTasks } from './copies.js'

/**
 * Moves the other services' replicas from a mirror to its origin, and replaces their tasks. Removed services only leave.
 * @param owner the name of the active-passive service.
 */
export function moveSharers(tx: Tx, owner: string, mirror: LocalVolume, origin: LocalVolume): void {
  // The end of the lock is a change of the copy, after which the caller tries again.
  if (mirror.lock !== undefined || origin.lock !== undefined) return
  const sharers = mirror.users.filter((replica) => parseServiceName(replica) !== owner)
  const removed = sharers.filter((replica) => findReplicaService(tx, replica) === undefined)
  const moving = sharers
    .filter((replica) => !removed.includes(replica) && !isOnEachNode(replica))
    .filter((replica) => !origin.users.some((other) => needSeparateCopies(tx, replica, other)))
    .filter((replica) => listMounts(mirror, [replica]).some((mount) => seesMirroredFiles(tx, owner, mount)))
  if (removed.length + moving.length === 0) return

  const isMoving = (task: Task) => moving.includes(replicaName(task))
  replaceTasks(tx, mirror, `${owner} now has its ${volumeKey(origin)} on ${origin.hostname}`, isMoving)
  const users = mirror.users.filter((replica) => !removed.includes(replica) && !moving.includes(replica))
  tx.update('localVolumes', mirror.id, { users, mountedBy: listMounts(mirror, users) })
  const arriving = listMounts(mirror, moving).filter(
    ({ serviceName }) => !origin.mountedBy.some((mount) => mount.serviceName === serviceName),
  )
  tx.update('localVolumes', origin.id, {
    users: [...new Set([...origin.users, ...moving])],
    mountedBy: [...origin.mountedBy, ...arriving],
  })
}

/** The tasks of a global service have the slot 0. */
const isOnEachNode = (replica: string): boolean => parseSlot(replica) === 0

function listMounts({ mountedBy }: LocalVolume, replicas: readonly string[]): readonly RecordedMount[] {
  const names = replicas.map(parseServiceName)
  return mountedBy.filter(({ serviceName }) => names.includes(serviceName))
}

/** Only the database's directory is mirrored, so a service with another directory of the volume has its files here. */
function seesMirroredFiles(view: View, owner: string, { subpath }: RecordedMount): boolean {
  const service = findReplicaService(view, owner)
  const { directory = '/' } = (service && findDatabaseMount(buildReplicaIdentity(service, 1))) ?? {}
  return isWithin(subpath, directory) || isWithin(directory, subpath)
}
