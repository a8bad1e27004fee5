// A "leftover" is a volume or directory that no service uses, and that Skep has left on a node. This file says which
// volumes are leftovers, and where each comes from. `leftover-proof.ts` decides which of them may be deleted unasked.
import type { LocalVolume, Node, VolumeMove } from '../../model/objects.js'
import { mayRun } from '../../model/tasks/task-predicates.js'
import type { LeftoverOrigin } from '../../model/volumes/leftovers.js'
import {
  anonymousName,
  isChosen,
  isTemplate,
  parseServiceName,
  parseVolumeName,
  replicaName,
  volumeKey,
  volumeOnNode,
} from '../../model/volumes/local-volumes.js'
import { findOriginalName, isStagingVolume } from '../../model/volumes/volume-move.js'
import type { View } from '../../store/schema.js'
import type { NodeVolume } from '../../wire/calls/volume-calls.js'
import { findCopy, findReplicaService, isOnHost, listCopies, listTasksUsing } from './copies.js'
import { listNeededVolumes, listVolumesLeftOn } from './needed-volumes.js'
import { listMountingServices } from './mounting-services.js'

export interface Leftover {
  readonly volume: NodeVolume
  readonly node: Node
  readonly origin: LeftoverOrigin
  /** The origin in words, such as `old copy, moved to node-2`. */
  readonly description: string
  /** When it was left (Unix ms), if the store or the node can tell. */
  readonly sinceMs: number | undefined
}

type Origin = Pick<Leftover, 'origin' | 'description'> & { readonly sinceMs?: number | undefined }

/** Picks the leftovers from the volumes and paths of a node. */
export function listLeftovers(view: View, node: Node, volumes: readonly NodeVolume[]): readonly Leftover[] {
  const unused = volumes.filter((volume) => !isInUse(view, node, volume))
  if (unused.length === 0) return []
  const names = unused.map(({ name }) => name)
  const needed = new Set(listNeededVolumes(view, node, names).map(({ name }) => name))
  const left = new Map(listVolumesLeftOn(view, node.id).map((volume) => [volume.name, volume]))
  const copies = new Map(
    view.localVolumes
      .unsorted()
      .filter((copy) => isTemplate(copy) && copy.nodeId === node.id)
      .map((copy) => [volumeOnNode(copy, node).source, copy]),
  )

  function findOrigin(volume: NodeVolume): Origin | undefined {
    const { name } = volume
    const kept = left.get(name)
    if (kept !== undefined)
      return {
        origin: 'anonymous',
        description: `left behind by ${replicaName(kept.task)} at ${kept.target}${kept.isTemporary ? ', until later updates delete it' : ''}`,
      }
    const copy = findCopy(view, parseVolumeName(name), node.id) ?? copies.get(name)
    if (copy?.lock !== undefined) return undefined
    if (copy === undefined || copy.state?.kind === 'found')
      return explainUnrecorded(view, node, volume, needed.has(name))
    return explainRecord(view, copy)
  }

  return unused.flatMap((volume) => {
    const found = findOrigin(volume)
    return found === undefined ? [] : { ...found, volume, node, sinceMs: found.sinceMs ?? volume.changedAtMs }
  })
}

/** Whether a container, a task or a transfer has the volume. A task that this view lacks counts as running. */
function isInUse(view: View, node: Node, { name, containers, taskIds = [] }: NodeVolume): boolean {
  if (containers.length > 0 || listTasksUsing(view, parseVolumeName(name), node.id).length > 0) return true
  if (taskIds.map((id) => view.tasks.get(id)).some((task) => task === undefined || mayRun(task))) return true
  return view.volumeMoves
    .unsorted()
    .some((move) => !move.isCleanedUp && (move.volumes.includes(name) || name.includes(move.id.slice(0, 12))))
}

function explainRecord(view: View, copy: LocalVolume): Origin | undefined {
  const { state, users } = copy
  if (state?.kind === 'newer') {
    const description = 'newer copy from before the swarm was restored'
    return { origin: 'newer-copy', description, sinceMs: state.sinceMs }
  }
  if (state?.kind === 'old')
    return {
      origin: 'old-copy',
      description: describeOldCopy(view, copy, state.sinceMs),
      sinceMs: state.sinceMs,
    }
  if (users.length === 0 || users.some((replica) => findReplicaService(view, replica))) return undefined
  // Another service has yet to start on these files.
  if (view.services.countBy('localVolume', volumeKey(copy)) > 0) return undefined
  const removals = users.flatMap(
    (replica) => view.removedServices.get(parseServiceName(replica).toLowerCase())?.createdAtMs ?? [],
  )
  return {
    origin: 'removed',
    description: `kept for the removed ${users.toSorted().join(', ')}`,
    sinceMs: removals.length > 0 ? Math.max(...removals) : undefined,
  }
}

/** The store keeps only the latest moves, so an older copy is described by its services. */
function describeOldCopy(view: View, { source, nodeId, mountedBy }: LocalVolume, sinceMs: number): string {
  const isCause = ({ state, from, volumes, createdAtMs, updatedAtMs }: VolumeMove) =>
    state === 'done' &&
    from.nodeId === nodeId &&
    volumes.includes(source) &&
    createdAtMs <= sinceMs &&
    sinceMs <= updatedAtMs
  const move = view.volumeMoves.unsorted().find(isCause)
  if (move?.restore !== undefined) return `old copy, replaced by a backup on ${move.to.hostname}`
  if (move !== undefined) return `old copy, moved to ${move.to.hostname}`
  const services = [...new Set(mountedBy.map(({ serviceName }) => serviceName))].sort()
  return services.length === 0 ? 'old copy' : `old copy, given up by ${services.join(', ')}`
}

/** @param isNeeded whether a service may want the volume. See `listNeededVolumes`. */
function explainUnrecorded(
  view: View,
  node: Node,
  volume: NodeVolume,
  isNeeded: boolean,
): Origin | undefined {
  const { name, driver, options, stackName, taskIds } = volume
  // With another driver or with options, all nodes may share the files.
  if (!['local', 'bind'].includes(driver) || options !== undefined) return undefined
  const chosen = listCopies(view, parseVolumeName(name)).filter(isChosen)
  // A host that has joined again has the data of its former node.
  if (chosen.some((copy) => isOnHost(view, copy, node))) return undefined
  if (chosen.length > 0) return { origin: 'other-copy', description: 'other copy, which no replica uses' }

  const services = listMountingServices(view, name).map(({ spec }) => spec.Name)
  if (services.length === 0) {
    if (isStagingVolume(name)) return { origin: 'transfer', description: 'unfinished move or restore' }
    const original = findOriginalName(name)
    if (original !== undefined) return explainSetAside(view, name, original)
  }
  // An older node does not say whether a task has the volume.
  if (isNeeded || taskIds === undefined || driver === 'bind') return undefined
  if (services.length > 0)
    return { origin: 'scratch', description: `scratch of ${services.sort().join(', ')}` }
  // The node deletes an ended task's anonymous volumes together with its container.
  if (anonymousName.test(name))
    return taskIds.length > 0
      ? undefined
      : { origin: 'anonymous', description: 'anonymous, without a container' }
  return stackName === undefined
    ? undefined
    : { origin: 'removed', description: 'no longer mounted by its stack' }
}

function explainSetAside(view: View, name: string, original: string): Origin {
  const move = view.volumeMoves.unsorted().find(({ setAsideVolumes }) => setAsideVolumes.includes(name))
  let cause = 'a move or restore'
  if (move !== undefined) cause = move.restore === undefined ? 'a move' : 'a restore'
  return { origin: 'set-aside', description: `${original} before ${cause}` }
}
