import { newId } from '../../env/id.js'
import { clusterOf } from '../../model/cluster-of.js'
import { nodeMatches, tryParseConstraints } from '../../model/constraint.js'
import { SwarmError } from '../../model/errors.js'
import {
  declaredDataMounts,
  isTemplate,
  serviceOfUser,
  userOf,
  volumeKey,
  type VolumeName,
} from '../../model/local-volumes.js'
import type { LocalVolume, Node, Service, VolumeMove } from '../../model/objects.js'
import { placementOf } from '../../model/placement.js'
import { TaskState } from '../../model/task-state.js'
import { hasEnded, volumeNamePattern } from '../../model/volume-move.js'
import { copiesOf, copyOn, tasksUsing } from '../../store/local-volumes.js'
import type { View } from '../../store/schema.js'
import type { Tx } from '../../store/transaction.js'
import { abandonMove, activeMoveOf, namedVolume } from '../../store/volume-moves.js'
import type { ControlContext } from './context.js'
import type { Control } from './interface.js'
import { findNode } from './lookup.js'

/** Number of finished moves kept in the store, so that clients can read their outcome. */
const keptMoves = 50

const refusal = (message: string) => new SwarmError('FailedPrecondition', message)
const nameOf = ({ id, description }: Node) => description?.Hostname || id
const isActive = ({ spec }: Node) => (spec.Availability ?? 'active') === 'active'

export function moveVolume(
  { env, store }: ControlContext,
  { name, to, from, replace }: Parameters<Control['moveVolume']>[0],
): Promise<{ id: string }> {
  return store.update((tx) => {
    if (!volumeNamePattern.test(name)) {
      throw new SwarmError(
        'InvalidArgument',
        `"${name}" is not the name of a volume: only named volumes can move`,
      )
    }
    const target = findNode(tx, to)
    const running = activeMoveOf(tx, name)
    const chosen = from === undefined ? undefined : findNode(tx, from)
    if (running?.to.nodeId === target.id && (chosen === undefined || chosen.id === running.from.nodeId)) {
      return { id: running.id }
    }
    mustNotBeMoving(tx, name)
    const source = chosen ?? nodeOfOnlyCopy(tx, name)
    if (source.id === target.id) throw refusal(`volume ${name} is already on ${nameOf(target)}`)
    checkNodes(source, target)
    const volumes = withCompanions(tx, name, source)
    for (const volume of volumes) {
      mustNotBeMoving(tx, volume)
      checkUsers(tx, volume, source, target)
      mustNotMergeReplicas(tx, volume, source, target)
    }
    removeOldMoves(tx)
    const { id } = tx.create('volumeMoves', {
      id: newId(env),
      volumes,
      from: { nodeId: source.id, hostname: nameOf(source) },
      to: { nodeId: target.id, hostname: nameOf(target) },
      replace,
      state: 'checking',
      totalBytes: 0,
      copiedBytes: 0,
      placeholders: [],
      backups: [],
      isCleanedUp: false,
    })
    return { id }
  })
}

/** @throws {SwarmError} NotFound unless `ref` is the ID of a move, or the name of a moving volume. */
export function findMove(view: View, ref: string): VolumeMove {
  const move = view.volumeMoves.get(ref) ?? activeMoveOf(view, ref)
  if (move === undefined) throw new SwarmError('NotFound', `no move of ${ref} is in progress`)
  return move
}

export function cancelVolumeMove(
  { store }: ControlContext,
  { ref }: Parameters<Control['cancelVolumeMove']>[0],
): Promise<{ id: string }> {
  return store.update((tx) => {
    const move = findMove(tx, ref)
    if (hasEnded(move)) throw refusal(`move ${move.id} has already ended: its state is ${move.state}`)
    abandonMove(tx, move)
    return { id: move.id }
  })
}

export function forgetVolume(
  { store }: ControlContext,
  { name, node }: Parameters<Control['forgetVolume']>[0],
): ReturnType<Control['forgetVolume']> {
  return store.update((tx) => {
    mustNotBeMoving(tx, name)
    const volume: VolumeName = { type: name.startsWith('/') ? 'bind' : 'volume', source: name }
    const copies = copiesToForget(tx, copiesOf(tx, volume), node)
    if (copies.length === 0) {
      const where = node === undefined ? '' : ` on ${node}`
      throw new SwarmError('NotFound', `the swarm has no record of ${volumeKey(volume)}${where}`)
    }
    for (const copy of copies) {
      const task = tasksUsing(tx, copy, copy.nodeId).find(
        ({ desiredState }) => desiredState < TaskState.Shutdown,
      )
      // Only named volumes are checked. Users may make Skep forget a bind mount's path while it is in use, because that
      // is how they tell Skep that they have copied the data by hand.
      if (task !== undefined && copy.type === 'volume' && keepsTasks(tx, copy)) {
        throw refusal(
          `volume ${name} is in use by ${task.serviceAnnotations.name} on ${copy.hostname}: stop the service first, or name another copy with --node`,
        )
      }
      tx.remove('localVolumes', copy.id)
    }
    return { forgotten: copies.map(({ nodeId, hostname }) => ({ nodeId, hostname })) }
  })
}

function copiesToForget(view: View, copies: readonly LocalVolume[], node: string | undefined) {
  if (node === undefined) {
    const unavailable = copies.filter((copy) => !takesTasks(view, copy))
    return unavailable.length > 0 ? unavailable : copies
  }
  // Match against the volume's records first, because a removed node's hostname is no longer in the node list.
  const named = copies.filter(({ nodeId, hostname }) => node === nodeId || node === hostname)
  if (named.length > 1) {
    const ids = named.map(({ nodeId }) => nodeId).join(', ')
    throw new SwarmError('InvalidArgument', `node ${node} is ambiguous: use one of the IDs ${ids}`)
  }
  return named.length > 0 ? named : copies.filter(({ nodeId }) => nodeId === findNode(view, node).id)
}

function takesTasks(view: View, { nodeId }: LocalVolume): boolean {
  const node = view.nodes.get(nodeId)
  return node?.status.state === 'ready' && isActive(node)
}

/** Whether the node that holds this copy of a volume still runs tasks: it is not removed, down or drained. */
function keepsTasks(view: View, { nodeId }: LocalVolume): boolean {
  const node = view.nodes.get(nodeId)
  return node !== undefined && node.status.state !== 'down' && node.spec.Availability !== 'drain'
}

function mustNotBeMoving(view: View, name: string): void {
  const move = activeMoveOf(view, name)
  if (move === undefined) return
  throw new SwarmError(
    'AlreadyExists',
    `volume ${name} is being moved to ${move.to.hostname}: wait, or run \`skep volume move ${name} --cancel\``,
  )
}

/**
 * Returns the volume's only copy, which is the source of a move without `--from`.
 * @throws {SwarmError} NotFound if there is no copy; FailedPrecondition if there are several.
 */
export function onlyCopy<Copy extends { readonly hostname: string }>(
  name: string,
  copies: readonly Copy[],
): Copy {
  const [copy, ...others] = copies
  if (copy === undefined) throw new SwarmError('NotFound', `volume ${name} not found on any reachable node`)
  if (others.length === 0) return copy
  const nodes = copies.map(({ hostname }) => hostname).toSorted()
  throw refusal(`volume ${name} exists on ${nodes.join(', ')}: choose the source with --from`)
}

function nodeOfOnlyCopy(view: View, name: string): Node {
  const { nodeId, hostname } = onlyCopy(name, copiesOf(view, namedVolume(name)))
  const node = view.nodes.get(nodeId)
  if (node !== undefined) return node
  throw refusal(
    `volume ${name} is on ${hostname}, which has left the swarm: run \`skep volume forget ${name}\` first`,
  )
}

function checkNodes(source: Node, target: Node): void {
  for (const node of [source, target]) {
    if (node.witness === true) throw refusal(`node ${nameOf(node)} is a witness, which has no volumes`)
    if (node.status.state !== 'ready') {
      throw refusal(`node ${nameOf(node)} is ${node.status.state}: a move needs both nodes`)
    }
  }
  if (isActive(target)) return
  const name = nameOf(target)
  throw refusal(`node ${name} takes no tasks: run \`docker node update --availability active ${name}\` first`)
}

/** Returns the volume and all volumes that must move with it, because a replica needs all its volumes on one node. */
function withCompanions(view: View, name: string, source: Node): readonly string[] {
  const names = new Set([name])
  for (const known of names) {
    for (const user of copyOn(view, namedVolume(known), source.id)?.users ?? []) {
      if (!mayMount(view, user, namedVolume(known))) continue
      for (const copy of view.localVolumes.by('user', user)) {
        if (copy.nodeId !== source.id || !mayMount(view, user, copy)) continue
        if (copy.type === 'bind' || isTemplate(copy)) {
          throw refusal(
            `${user} also uses ${volumeKey(copy)}, which Skep cannot move: copy it yourself, and run \`skep volume forget ${copy.source} --node ${copy.hostname}\``,
          )
        }
        names.add(copy.source)
      }
    }
  }
  return [...names]
}

function specOfUser(view: View, user: string): Service['spec'] | undefined {
  return view.services.by('name', serviceOfUser(user).toLowerCase())[0]?.spec
}

/**
 * Whether the service that `user` belongs to may still mount the volume. `user` names a replica, such as `db.1`.
 * Returns true for a removed service, because it may be created again.
 */
function mayMount(view: View, user: string, volume: VolumeName): boolean {
  const spec = specOfUser(view, user)
  if (spec === undefined) return true
  return declaredDataMounts(spec.TaskTemplate).some(
    (mount) => isTemplate(mount) || volumeKey(mount) === volumeKey(volume),
  )
}

/** Refuses a move onto another replica's volume. That replica would lose its data, and both would share the files. */
function mustNotMergeReplicas(view: View, name: string, source: Node, target: Node): void {
  const arriving = copyOn(view, namedVolume(name), source.id)?.users.map(serviceOfUser) ?? []
  const resident = tasksUsing(view, namedVolume(name), target.id)
    .map(userOf)
    .find(
      (user) =>
        arriving.includes(serviceOfUser(user)) &&
        placementOf(specOfUser(view, user)?.Labels).volumeCopies !== 'one',
    )
  if (resident === undefined) return
  throw refusal(
    `${resident} has its own data in volume ${name} on ${nameOf(target)}: choose another node, or set skep.volume-copies=one if the replicas may share their files`,
  )
}

/**
 * Refuses to move a volume if a service that uses it could not follow it to the target node. That service's tasks could
 * keep using the old copy.
 */
function checkUsers(view: View, name: string, source: Node, target: Node): void {
  const volume = namedVolume(name)
  const running = tasksUsing(view, volume, source.id).map(({ serviceAnnotations }) => serviceAnnotations.name)
  const recorded = copyOn(view, volume, source.id)?.users.map(serviceOfUser) ?? []
  const names = new Set([...running, ...recorded])
  for (const service of view.services.list().filter(({ spec }) => names.has(spec.Name ?? ''))) {
    const obstacle = obstacleOf(view, service, target)
    if (obstacle !== undefined) {
      throw refusal(`service ${service.spec.Name ?? ''} cannot follow volume ${name}: ${obstacle}`)
    }
  }
}

function obstacleOf(view: View, { spec }: Service, target: Node): string | undefined {
  if (spec.Mode?.Global !== undefined || spec.Mode?.GlobalJob !== undefined) {
    return 'it is global, so each node has its own volume'
  }
  const sticky = placementOf(spec.Labels).sticky ?? placementOf(clusterOf(view)?.spec.Labels).sticky
  if (sticky === 'off') return 'set its label skep.sticky to prefer or require'
  const unmet = spec.TaskTemplate?.Placement?.Constraints?.find(
    (constraint) => !nodeMatches(tryParseConstraints([constraint]) ?? [], target),
  )
  return unmet && `${nameOf(target)} does not meet its constraint ${unmet}. Remove the constraint first`
}

function removeOldMoves(tx: Tx): void {
  const ended = tx.volumeMoves.list().filter(({ isCleanedUp }) => isCleanedUp)
  for (const { id } of ended.toSorted((a, b) => b.version - a.version).slice(keptMoves)) {
    tx.remove('volumeMoves', id)
  }
}
