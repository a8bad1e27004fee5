// Keeps a second database server off a directory. The lock file of a server does not do that, because each container
// has its own process IDs. See DESIGN.md.
import { getTaskVisibility, taskNameFor } from '../../model/access/visibility.js'
import type { DataWait, Task } from '../../model/objects.js'
import { isGlobal } from '../../model/services/service-mode.js'
import { isDesired, mayRun } from '../../model/tasks/task-predicates.js'
import { runsDatabaseServer } from '../../model/volumes/database-directories.js'
import { findDatabaseMount, type DatabaseMount } from '../../model/volumes/database-mounts.js'
import { listTaskMounts, replicaName, volumeKey } from '../../model/volumes/local-volumes.js'
import { isDeclaredScratch } from '../../model/volumes/mount-kinds.js'
import type { View } from '../../store/schema.js'
import { getPlacement } from '../policy/placement.js'
import { findReplicaService, listCopies } from './copies.js'
import { isDownOrRemoved } from './leases.js'
import { findDuplicateServices } from './locations.js'
import { findDeclaringSpec, hasStarted, isNonLocal, wasOnShare } from './mounts.js'

/** The nodes on which a task must not start, because its directory there belongs to another server. */
export interface TakenNodes {
  /** By node ID. */
  readonly some: ReadonlyMap<string, DataWait>
  /** Set if no node is left. */
  readonly all?: DataWait
}

const none: TakenNodes = { some: new Map() }

/** @param placed see `ChoiceContext`. */
export function findTakenNodes(view: View, task: Task, placed: (key: string) => readonly Task[]): TakenNodes {
  const mount = findDatabaseMount(task)
  const spec = findDeclaringSpec(view, task)
  if (mount === undefined || isDeclaredScratch({ Labels: spec.Labels ?? {} }, mount.target)) return none
  const users = placed(volumeKey(mount))
  // Beside a known server, the replicas of another program are its clients, such as those that use its socket.
  const isClient = !isServer(task) && users.some((other) => isServer(other) && !isSibling(task, other))
  if (isClient) return none

  // An unknown image counts as a server if another service runs the same program there.
  const duplicates = findDuplicateServices(view, view.services.get(task.serviceId)?.spec ?? {}, mount)
  const isRival = (other: Task) =>
    (areRivals(task, other) || duplicates.some(({ id }) => id === other.serviceId)) &&
    hasDirectory(other, mount)
  const explain = (other: Task): DataWait => ({
    kind: 'duplicate',
    volume: { type: mount.type, source: mount.source },
    serviceName: other.serviceAnnotations.name,
    server: isSibling(task, other) ? 'replica' : 'service',
  })
  const isOnePerNode =
    mount.storage === 'per-node' ||
    isGlobal(spec) ||
    task.spec.Placement?.MaxReplicas === 1 ||
    getPlacement(spec.Labels).volumeCopies === 'per-node'

  const some = new Map<string, DataWait>()
  for (const { nodeId, owner } of listOwners(view, task, mount)) {
    if (!isRival(owner)) continue
    // On another node, a further replica would answer under the same name, from an empty database.
    if (isSibling(task, owner) && !isOnePerNode) return { some, all: explain(owner) }
    some.set(nodeId, explain(owner))
  }

  const storage = findStorage(view, task, mount)
  const isShared = storage === 'share' || (storage === 'plugin' && !isOnePerNode)
  for (const other of users) {
    // A database on shared storage leaves a dead node.
    if (other.nodeId === undefined || !mayRun(other) || isDownOrRemoved(view, other.nodeId)) continue
    if (!isRival(other)) continue
    if (isShared) return { some, all: explain(other) }
    // Only the first task's node can say whether the directory is on a share.
    if (storage === 'local' && !users.some(hasStarted) && other.status.err === undefined)
      return { some, all: { kind: 'unrecorded', taskName: taskNameFor(getTaskVisibility(task), other) } }
    some.set(other.nodeId, explain(other))
  }
  return { some }
}

const isServer = ({ spec }: Task) => runsDatabaseServer(spec.ContainerSpec)
const isSibling = (a: Task, b: Task) => a.serviceAnnotations.name === b.serviceAnnotations.name

/**
 * Whether two tasks would be two servers. Replicas run the same program, but another service may only make backups.
 * The tasks of one slot are no rivals, because a database is always replaced stop-first.
 */
function areRivals(a: Task, b: Task): boolean {
  const areServers = isServer(a) && isServer(b)
  if (!isSibling(a, b)) return areServers
  if (a.serviceId === b.serviceId && a.slot === b.slot && (a.slot > 0 || a.nodeId === b.nodeId)) return false
  return a.jobIteration === undefined || areServers
}

function hasDirectory(task: Task, mount: DatabaseMount): boolean {
  const other = findDatabaseMount(task)
  return other?.source === mount.source && other.directory === mount.directory
}

/**
 * Lists the replicas whose recorded data is the task's directory, each as a task that is meant to run. Such a replica
 * keeps its directory while it restarts. Empty if the task's own replica has data there.
 */
function listOwners(view: View, task: Task, mount: DatabaseMount) {
  const copies = listCopies(view, mount)
  if (copies.some(({ users }) => users.includes(replicaName(task)))) return []
  return copies.flatMap(({ nodeId, users }) =>
    users.flatMap((replica) => {
      const tasks = view.tasks.by('service', findReplicaService(view, replica)?.id)
      const owner = tasks.find((other) => isDesired(other) && replicaName(other) === replica)
      return owner === undefined ? [] : { nodeId, owner }
    }),
  )
}

/** Corrects the spec's kind of storage by the nodes' reports, because a volume may exist with other options. */
function findStorage(view: View, task: Task, mount: DatabaseMount): DatabaseMount['storage'] {
  if (mount.storage !== 'local' || !isNonLocal(view, volumeKey(mount))) return mount.storage
  const local = listTaskMounts(task).find(({ target }) => target === mount.target)
  return local !== undefined && wasOnShare(view, task, local) ? 'share' : 'plugin'
}
