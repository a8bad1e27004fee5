// Writes the notes about local data that a deployment's plan shows to the user, such as `db: the data in /var/lib/mysql
// ties it to node-2`.
import { isDeepStrictEqual } from 'node:util'
import { listRequiredNodes } from '../../model/placement/constraint.js'
import { isActivePassive } from '../../model/services/active-passive.js'
import { findDatabaseMount } from '../../model/volumes/database-mounts.js'
import {
  buildReplicaIdentity,
  isChosen,
  isTemplate,
  isWithin,
  volumeKey,
  type LocalMount,
} from '../../model/volumes/local-volumes.js'
import { listCommonVolumeKeys, listDataMounts } from '../../model/volumes/mount-kinds.js'
import type { DataNode } from '../../model/volumes/service-data.js'
import type { Mount, ServiceSpec } from '../../model/spec/index.js'
import { listCopies, getCopyHostname, findReplicaService } from './copies.js'
import { countNeededCopies, wantsOneCopy } from './locations.js'
import { isMirror } from './mirrors.js'
import { isNonLocal } from './mounts.js'
import type { View } from '../../store/store.js'

/**
 * A fact about the data of the service `name`.
 * - `tie`: its data ties the service, or each replica, to a node.
 * - `overlap`: during a start-first update, two tasks write to the same data.
 * - `loose`: it mounts a host path that `writer` writes to, but may run on another node.
 */
type Note = { readonly name: string | undefined } & (
  | {
      readonly kind: 'tie'
      readonly targets: readonly string[]
      readonly hostnames: readonly string[]
      readonly isPerReplica: boolean
    }
  | { readonly kind: 'overlap'; readonly target: string }
  | { readonly kind: 'loose'; readonly path: string; readonly writer: string | undefined }
)

/**
 * Returns the notes for a deployment's plan. Leaves out the notes that already apply to the deployed services, and, in
 * a swarm of one node, those about placement.
 */
export function listVolumeNotes(
  view: View,
  services: readonly ServiceSpec[],
  dataNodes: readonly DataNode[],
): readonly string[] {
  const deployed = services.flatMap(({ Name = '' }) => findReplicaService(view, Name)?.spec ?? [])
  const known = listNotes(view, deployed, dataNodes)
  const isOneHost = view.nodes.list().length === 1
  return listNotes(view, services, dataNodes)
    .filter(({ kind }) => kind === 'overlap' || !isOneHost)
    .filter((note) => !known.some((other) => isDeepStrictEqual(note, other)))
    .map(formatNote)
}

function formatNote(note: Note): string {
  const { name } = note
  if (note.kind === 'overlap')
    return `${name}: it updates start-first, so its old and new task write to ${note.target} at the same time`
  if (note.kind === 'loose')
    return `path ${note.path}: ${name} may run on another node than ${note.writer}, and then sees other files. Use a named volume, or constrain both to one node`
  const { targets, hostnames, isPerReplica } = note
  const prefix = `${name}: the data in ${targets.join(', ')} ties`
  if (hostnames.length > 1)
    return `${prefix} each replica to its own files, which differ between ${hostnames.join(', ')}`
  if (isPerReplica) return `${prefix} each replica to its node`
  return `${prefix} it to ${hostnames[0] ?? 'one node'}`
}

function listNotes(
  view: View,
  services: readonly ServiceSpec[],
  dataNodes: readonly DataNode[],
): readonly Note[] {
  const withoutDataNode = services.filter(
    ({ Name }) => !dataNodes.some(({ serviceName }) => serviceName === Name),
  )
  const notes: Note[] = []
  for (const spec of services) {
    const mounts = listDataMounts(spec).filter((mount) => !isNonLocal(view, volumeKey(mount)))
    if (mounts.length === 0) continue
    if (!isActivePassive(spec.Labels)) notes.push(buildTieNote(view, spec, mounts))
    const written = mounts.filter(({ isReadOnly }) => !isReadOnly)
    if (spec.UpdateConfig?.Order === 'start-first' && !findDatabaseMount(buildReplicaIdentity({ spec }, 1))) {
      for (const { target } of written) notes.push({ kind: 'overlap', name: spec.Name, target })
    }
    for (const { type, source } of written) {
      if (type === 'bind' && wantsOneCopy(spec))
        notes.push(...listLooseMountNotes(spec, source, withoutDataNode))
    }
  }
  return notes
}

function buildTieNote(view: View, spec: ServiceSpec, mounts: readonly LocalMount[]): Note {
  const shared = wantsOneCopy(spec) ? mounts.filter((mount) => !isTemplate(mount)) : []
  // A service that is no longer active-passive gives up its mirror.
  const copies = shared
    .flatMap((mount) => listCopies(view, mount).filter(isChosen))
    .filter((copy) => !isMirror(view, copy))
  const hostnames = [...new Set(copies.map((copy) => getCopyHostname(view, copy)))].sort()
  return {
    kind: 'tie',
    name: spec.Name,
    targets: mounts.map(({ target }) => target),
    hostnames,
    isPerReplica: shared.length === 0 && countNeededCopies({ Mode: spec.Mode ?? {} }) > 1,
  }
}

/**
 * Warns about services that share a host directory but may run on different nodes. A shared directory keeps services
 * on the same node only if they mount exactly the same path read-write.
 */
function listLooseMountNotes(
  writer: ServiceSpec,
  path: string,
  services: readonly ServiceSpec[],
): readonly Note[] {
  const keys = listCommonVolumeKeys(writer)
  const isApart = (spec: ServiceSpec) =>
    spec.Mode?.Global === undefined &&
    spec.Labels?.['skep.affinity'] === undefined &&
    !listRequiredNodes(spec).some((node) => listRequiredNodes(writer).includes(node)) &&
    !listCommonVolumeKeys(spec).some((key) => keys.includes(key))
  const seesFiles = ({ Type, Source = '', ReadOnly }: Mount) =>
    Type === 'bind' &&
    (isWithin(Source, path) || (ReadOnly === true && Source !== '/' && isWithin(path, Source)))
  return services
    .filter((spec) => isApart(spec) && spec.TaskTemplate?.ContainerSpec?.Mounts?.some(seesFiles) === true)
    .map(({ Name }) => ({ kind: 'loose', name: Name, path, writer: writer.Name }))
}
