import { badRequest, SwarmError, wrongState } from '../../model/errors.js'
import {
  isCurrent,
  parseVolumeName,
  serviceOfUser,
  slotOfUser,
  userOf,
  volumeKey,
  type VolumeName,
} from '../../model/local-volumes.js'
import { acceptsTasks } from '../../model/node-absence.js'
import type { LocalVolume, MoveEnd, Task } from '../../model/objects.js'
import { placementOf } from '../../model/placement.js'
import { isDesired, isRunning } from '../../model/task-predicates.js'
import type { Tx, View } from '../../store/store.js'
import { copiesOf, copyOn, ensureCopy, isUnknown, retireCopy, tasksUsing } from '../policy/local-volumes.js'
import { copyUsedBy } from '../policy/stickiness.js'
import { stopTask } from '../policy/stop-task.js'
import type { ControlContext } from './context.js'
import type { Control } from './interface.js'
import { findNode } from './lookup.js'
import { mustNotBeMoving, specOfUser } from './volume-moves.js'

/** The user's word about data: `skep volume use` names the right copy, and `skep volume forget` gives one up. */

const endOf = ({ nodeId, hostname }: LocalVolume): MoveEnd => ({ nodeId, hostname })

export function useVolume(
  { store }: ControlContext,
  { name, nodeId, from, stamp }: Parameters<Control['useVolume']>[0],
): ReturnType<Control['useVolume']> {
  return store.update((tx) => {
    mustNotBeMoving(tx, name)
    const volume = parseVolumeName(name)
    const known = copyOn(tx, volume, findNode(tx, nodeId).id)
    const sources = from === undefined ? defaultSources(tx, volume, known) : namedCopies(tx, volume, from)
    const target = ensureCopy(tx, volume, nodeId)
    const wasEmpty = known?.isFound !== true && known?.stamp?.hasFiles === false
    if (stamp.hasFiles === false && !wasEmpty && sources.some((copy) => copy.stamp?.hasFiles !== false)) {
      throw wrongState(
        `${volumeKey(volume)} on ${target.hostname} is empty: copy the data there first, or run 'skep volume forget ${name}' to start without it`,
      )
    }
    // A replica needs all its data on one node, so it also returns to the other copies that it left there.
    const companions = [...new Set(target.leftBy.map(serviceOfUser))]
      .flatMap((service) => tx.localVolumes.by('leftBy', service))
      .filter((copy) => copy.nodeId === nodeId && copy.id !== target.id)
      .filter((copy) => copy.leftBy.some((user) => target.leftBy.includes(user)))
    // The target replaces the copy of a removed node, so the replicas that had left that copy return too.
    const replaced = copiesOf(tx, volume).filter(
      (copy) =>
        tx.nodes.get(copy.nodeId) === undefined &&
        (copy.hostname === target.hostname || sources.some(({ id }) => id === copy.id)),
    )
    const leftBy = replaced.flatMap((copy) => copy.leftBy)
    for (const { id } of replaced) tx.update('localVolumes', id, { leftBy: [] })
    switchTo(tx, tx.update('localVolumes', target.id, { stamp }), sources)
    if (leftBy.length > 0) {
      const heir = tx.update('localVolumes', target.id, { leftBy })
      switchTo(tx, heir, defaultSources(tx, volume, heir))
    }
    for (const copy of new Set(companions)) switchTo(tx, copy, defaultSources(tx, copy, copy))
    const { oldSinceMs } = known ?? {}
    return { former: sources.map(endOf), ...(oldSinceMs !== undefined && { oldSinceMs }) }
  })
}

/** Returns the copies whose replicas should switch to `target`, which is undefined if the store has no record of it. */
function defaultSources(
  view: View,
  volume: VolumeName,
  target: LocalVolume | undefined,
): readonly LocalVolume[] {
  if (target !== undefined && target.leftBy.length > 0)
    return [...new Set(target.leftBy.flatMap((user) => copyUsedBy(view, user, volumeKey(volume)) ?? []))]
  if (target !== undefined && target.users.length > 0) return []
  const used = copiesOf(view, volume).filter((copy) => copy !== target && isCurrent(copy) && !copy.isFound)
  const lost = used.filter((copy) => !keepsTasks(view, copy))
  const sources = used.length > 1 && lost.length === 1 ? lost : used
  if (sources.length <= 1) return sources
  const hostnames = used.map(({ hostname }) => hostname).toSorted()
  throw wrongState(
    `${volumeKey(volume)} is in use on ${hostnames.join(', ')}: name the copy to replace with --from`,
  )
}

/** Makes `target` current, and gives it the replicas of `sources`. Their tasks are replaced. */
function switchTo(tx: Tx, target: LocalVolume, sources: readonly LocalVolume[]): void {
  const users = new Set([...target.users, ...target.leftBy])
  const reason = `${volumeKey(target)} is now on ${target.hostname}`
  for (const source of sources.filter(({ id }) => id !== target.id)) {
    // Replicas that return leave the others alone: the source has the data of those.
    const stays = (user: string) => target.leftBy.length > 0 && !users.has(user) && !wantsOneCopy(tx, user)
    const staying = source.users.filter(stays)
    for (const user of source.users.filter((one) => !staying.includes(one))) {
      const resident = target.users.find((other) => keepApart(tx, user, other))
      if (resident !== undefined && !target.leftBy.includes(user))
        throw wrongState(
          `${resident} has its own data in ${volumeKey(target)} on ${target.hostname}: choose another node`,
        )
      users.add(user)
    }
    if (staying.length === 0) retireCopy(tx, source)
    else tx.update('localVolumes', source.id, { users: staying })
    replaceTasks(tx, source, reason, (task) => !staying.includes(userOf(task)))
  }
  tx.update('localVolumes', target.id, {
    users: [...users],
    leftBy: [],
    oldSinceMs: undefined,
    isFound: undefined,
  })
  // A task that has not started yet may wait for the data that was expected before.
  replaceTasks(
    tx,
    target,
    reason,
    ({ status }) => status.localMounts === undefined && status.err !== undefined,
  )
}

/** Whether two replicas belong to one service, and each should have its own copy of a volume. */
function keepApart(view: View, a: string, b: string): boolean {
  if (a === b || serviceOfUser(a) !== serviceOfUser(b) || slotOfUser(a) === undefined) return false
  return !wantsOneCopy(view, a)
}

function wantsOneCopy(view: View, user: string): boolean {
  return placementOf(specOfUser(view, user)?.Labels).volumeCopies === 'one'
}

/** Stops the sticky tasks that use a copy, so that the scheduler decides again. */
function replaceTasks(tx: Tx, copy: LocalVolume, reason: string, concerns: (task: Task) => boolean): void {
  for (const task of tasksUsing(tx, copy, copy.nodeId)) {
    if ((task.slot === 0 && task.expectedData === undefined) || !concerns(task)) continue
    if (isDesired(task)) stopTask(tx, task.id, 'volume enforcer', reason)
    // A late report of this task must not bring the record back.
    tx.update('tasks', task.id, { volumesRecorded: true })
  }
}

export function forgetVolume(
  { store }: ControlContext,
  { name, node }: Parameters<Control['forgetVolume']>[0],
): ReturnType<Control['forgetVolume']> {
  return store.update((tx) => {
    mustNotBeMoving(tx, name)
    const volume = parseVolumeName(name)
    const copies = node === undefined ? defaultForgotten(tx, volume) : namedCopies(tx, volume, node)
    for (const copy of copies) {
      const task = tasksUsing(tx, copy, copy.nodeId).find(
        (one) => isDesired(one) && isRunning(one) && copy.users.includes(userOf(one)),
      )
      if (copy.users.length > 0 && copy.leftBy.length > 0 && task !== undefined) {
        tx.update('localVolumes', copy.id, { leftBy: [] })
        continue
      }
      if (task !== undefined && keepsTasks(tx, copy)) {
        throw wrongState(
          `${volumeKey(volume)} is in use by ${task.serviceAnnotations.name} on ${copy.hostname}: stop the service first, or name another copy with --node`,
        )
      }
      retireCopy(tx, copy)
      replaceTasks(
        tx,
        copy,
        `${volumeKey(volume)} was forgotten`,
        ({ expectedData }) => expectedData !== undefined,
      )
    }
    // The user was promised an empty start, so the replicas must not take the copies that a search once found.
    if (copies.some(({ users }) => users.length > 0))
      for (const copy of copiesOf(tx, volume)) if (copy.isFound) retireCopy(tx, copy)
    return { forgotten: copies.map(endOf) }
  })
}

/** Chooses the copies that hold tasks up or were left behind, or else all. */
function defaultForgotten(tx: Tx, volume: VolumeName): readonly LocalVolume[] {
  if (isUnknown(tx, volume)) {
    // The search for this volume waits for these nodes.
    const silent = new Set(
      tx.tasks.by('localVolume', volumeKey(volume)).flatMap((task) => task.unsearchedNodes ?? []),
    )
    const away = tx.nodes
      .list()
      .filter(({ id, status, witness }) => !witness && (status.state !== 'ready' || silent.has(id)))
    if (away.length > 0) return away.map(({ id }) => ensureCopy(tx, volume, id))
  }
  const copies = copiesOf(tx, volume).filter((copy) => isCurrent(copy) || copy.leftBy.length > 0)
  if (copies.length === 0) throw new SwarmError('NotFound', `the swarm has no record of ${volumeKey(volume)}`)
  const unavailable = copies.filter((copy) => isCurrent(copy) && !takesTasks(tx, copy))
  const left = copies.filter(({ leftBy }) => leftBy.length > 0)
  return [unavailable, left].find(({ length }) => length > 0) ?? copies
}

/** Finds the copy on the node with this ID or hostname. The node may have been removed. */
function namedCopies(view: View, volume: VolumeName, node: string): readonly LocalVolume[] {
  const copies = copiesOf(view, volume)
  const named = copies.filter(({ nodeId, hostname }) => node === nodeId || node === hostname)
  const relevant =
    named.length > 1 ? named.filter((copy) => isCurrent(copy) || copy.leftBy.length > 0) : named
  if (relevant.length > 1) {
    const ids = relevant.map(({ nodeId }) => nodeId).join(', ')
    throw badRequest(`node ${node} is ambiguous: use one of the IDs ${ids}`)
  }
  const found =
    named.length > 0 ? relevant : copies.filter(({ nodeId }) => nodeId === findNode(view, node).id)
  if (found.length > 0) return found
  throw new SwarmError('NotFound', `the swarm has no record of ${volumeKey(volume)} on ${node}`)
}

function takesTasks(view: View, { nodeId }: LocalVolume): boolean {
  const node = view.nodes.get(nodeId)
  return node !== undefined && acceptsTasks(node)
}

/** Whether the node that holds this copy of a volume still runs tasks: it is not removed, down or drained. */
function keepsTasks(view: View, { nodeId }: LocalVolume): boolean {
  const node = view.nodes.get(nodeId)
  return node !== undefined && node.status.state !== 'down' && node.spec.Availability !== 'drain'
}
