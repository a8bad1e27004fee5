// The leader's work on stack copies: it deletes their old volumes, restores new ones, and removes expired copies. Each
// step is safe to repeat, so a new leader continues.
import { createControl } from '../../../manager/control/control.js'
import { createMove } from '../../../manager/control/volume-moves.js'
import { markCopyOld } from '../../../manager/data/copies.js'
import { abandonMove } from '../../../manager/data/moves.js'
import type { LoopFactory } from '../../../manager/loop/loop.js'
import { blocksSuccessor } from '../../../manager/orchestrator/slot.js'
import type { ManagerContext } from '../../../manager/part.js'
import { isNamedAfter } from '../../../model/access/access.js'
import { errorText, hasCode, SwarmError } from '../../../model/errors.js'
import {
  getHostname,
  type LocalVolume,
  type Node,
  type StackCopy,
  type VolumeMove,
} from '../../../model/objects.js'
import { stackLabel } from '../../../model/stacks/stack.js'
import { hasKeptVolume } from '../../../model/tasks/task-predicates.js'
import { TaskState } from '../../../model/tasks/task-state.js'
import { isFound } from '../../../model/volumes/local-volumes.js'
import { hasEnded } from '../../../model/volumes/volume-move.js'
import type { Tx, View } from '../../../store/store.js'
import { volumeCalls } from '../../../wire/calls/volume-calls.js'
import { buildDeployment } from './deployed.js'
import { expireStackCopy, forgetStackCopy, listVolumeRecords } from './writes.js'
import { getExpiryMs } from './figures.js'

const backoff = { firstMs: 500, maxMs: 30_000 }
/** A timer cannot wait for weeks. */
const maxSleepMs = 3600_000

export function createStackCopyLoop({ getCallee, parts }: ManagerContext): LoopFactory {
  return ({ env, store, newQueue }) => {
    const { view, clock } = store
    const queue = newQueue(backoff)

    /** Writes unless a user has refreshed or removed the copy meanwhile. */
    const write = (copy: StackCopy, change: (tx: Tx) => unknown) =>
      store.update((tx) => {
        if (tx.stackCopies.get(copy.id)?.version === copy.version) change(tx)
      })

    async function noteObstacle(copy: StackCopy, obstacle: string): Promise<void> {
      if (copy.obstacle !== obstacle)
        await write(copy, (tx) => tx.update('stackCopies', copy.id, { obstacle }))
    }

    async function deleteVolumes(copy: StackCopy, node: Node, signal: AbortSignal): Promise<void> {
      const callee = getCallee(node.id)
      const options = { signal, purpose: `the removal of the data of stack ${copy.id}` }
      const stack = {
        name: copy.id,
        usedVolumes: listVolumeRecords(view, copy.id).map(({ source }) => source),
      }
      const keepsOthers = view.tasks.by('node', node.id).some(hasKeptVolume)
      try {
        const volumes = await callee.call(volumeCalls.list, { paths: [], skipSizes: true, stack }, options)
        for (const { name } of volumes.filter(({ name }) => isNamedAfter(copy.id, name)))
          await callee.call(volumeCalls.remove, { name, keepsOthers }, options)
      } catch (cause) {
        env.log.warn(
          { stack: copy.id, node: node.id, err: cause },
          "cannot delete the volumes of a stack's copy; retrying",
        )
        // The node's error may name the containers of other stacks.
        await noteObstacle(copy, `a volume on ${getHostname(node)} is in use, or that node has a fault`)
        throw new SwarmError('Unavailable', 'the copy shows its obstacle', { cause })
      }
    }

    async function clear(copy: StackCopy, signal: AbortSignal): Promise<void> {
      const moves = listMoves(view, copy).filter(({ isCleanedUp }) => !isCleanedUp)
      if (moves.some((move) => !hasEnded(move))) return write(copy, (tx) => cancelMoves(tx, copy))
      if (moves.some(({ to }) => isReady(view.nodes.get(to.nodeId))) || hasStoppingTasks(view, copy)) return
      const nodes = view.nodes.list().filter(isReady)
      await Promise.all(nodes.map((node) => deleteVolumes(copy, node, signal)))

      const isLeft = (record: LocalVolume) =>
        !isFound(record) &&
        view.nodes.get(record.nodeId) !== undefined &&
        !nodes.some(({ id }) => id === record.nodeId)
      const left = listVolumeRecords(view, copy.id).find(isLeft)
      if (copy.state === 'removing' && left !== undefined)
        return noteObstacle(copy, `volume ${left.source} is still on ${left.hostname}, which is not ready`)
      await write(copy, (tx) => {
        for (const record of listVolumeRecords(tx, copy.id)) {
          if (isLeft(record)) markCopyOld(tx, record)
          else tx.remove('localVolumes', record.id)
        }
        // A failed restore would remain a problem.
        for (const { id, isCleanedUp } of listMoves(tx, copy)) if (isCleanedUp) tx.remove('volumeMoves', id)
        if (copy.state === 'removing') forgetStackCopy(tx, copy)
        else tx.update('stackCopies', copy.id, { state: 'restoring', obstacle: undefined })
      })
    }

    async function deployDrill(copy: StackCopy): Promise<void> {
      try {
        await createControl(env, store, { parts }).deployStack(buildDeployment(view, copy))
      } catch (error) {
        if (hasCode(error, 'Unavailable') || hasCode(error, 'DeadlineExceeded')) throw error
        await write(copy, (tx) =>
          tx.update('stackCopies', copy.id, { state: 'failed', error: errorText(error) }),
        )
      }
    }

    async function advance(name: string, signal: AbortSignal): Promise<void> {
      const copy = view.stackCopies.get(name)
      if (copy === undefined || copy.state === 'removed') return
      if (isClearing(copy)) return clear(copy, signal)
      if (copy.state === 'restoring') return write(copy, (tx) => followRestores(tx, copy))
      const leftMs = getExpiryMs(view, copy) - clock.nowMs()
      if (leftMs <= 0) {
        env.log.info({ stack: name }, "a stack's copy has expired; removing it with its volumes")
        return write(copy, (tx) => getExpiryMs(tx, copy) <= tx.clusterMs && expireStackCopy(parts, tx, copy))
      }
      if (leftMs < Infinity) queue.addAfter(name, Math.min(leftMs, maxSleepMs))
      const isUntouched =
        view.deployments.countBy('stack', name) === 0 &&
        view.removedServices.list().every(({ id }) => !isNamedAfter(name, id))
      if (copy.isDrill && copy.state === 'ready' && isUntouched) await deployDrill(copy)
    }

    queue.addAll(view.stackCopies.list())
    return {
      name: 'stack copies',
      onChange(change) {
        if (change.table === 'stackCopies') queue.add(change.id)
        else if (change.table === 'tasks') {
          const copy = view.stackCopies.get(change.before?.serviceAnnotations.labels[stackLabel])
          if (copy !== undefined && isClearing(copy)) queue.add(copy.id)
        } else if (
          (change.table === 'volumeMoves' && change.after !== undefined && hasEnded(change.after)) ||
          (change.table === 'nodes' && change.before?.status.state !== change.after?.status.state)
        )
          queue.addAll(
            view.stackCopies.list().filter((copy) => isClearing(copy) || copy.state === 'restoring'),
          )
      },
      tick: () => queue.runEach(advance),
    }
  }
}

const isClearing = ({ state }: StackCopy) => state === 'clearing' || state === 'removing'
const isReady = (node: Node | undefined) => node?.status.state === 'ready' && !node.witness

const listMoves = (view: View, { id }: StackCopy): readonly VolumeMove[] =>
  view.volumeMoves.list().filter(({ volumes }) => volumes.some((name) => isNamedAfter(id, name)))

function cancelMoves(tx: Tx, copy: StackCopy): void {
  for (const move of listMoves(tx, copy)) if (!hasEnded(move)) abandonMove(tx, move)
}

function hasStoppingTasks(view: View, { id }: StackCopy): boolean {
  return view.tasks
    .unsorted()
    .filter(({ serviceAnnotations }) => serviceAnnotations.labels[stackLabel] === id)
    .some((task) =>
      blocksSuccessor({ ...task, desiredState: TaskState.Remove }, (nodeId) => view.nodes.get(nodeId)),
    )
}

/** Begins the restores of a copy, and records their result. */
function followRestores(tx: Tx, copy: StackCopy): void {
  const fail = (error: string) => {
    cancelMoves(tx, copy)
    tx.update('stackCopies', copy.id, { state: 'failed', error })
  }
  let isDone = true
  for (const { moveId, nodeId, snapshot, sources } of copy.restores) {
    const move = tx.volumeMoves.get(moveId)
    const node = tx.nodes.get(nodeId)
    if (move?.state === 'done') continue
    if (move !== undefined && hasEnded(move)) return fail(move.error ?? 'its restore was cancelled')
    if (node === undefined || node.status.state === 'down') return fail('the node for its data is lost')
    isDone = false
    if (move !== undefined) continue
    const to = { nodeId, hostname: getHostname(node) }
    const volumes = sources.map(({ name }) => name)
    createMove(tx, { id: moveId, volumes, from: to, to, replace: false, restore: { snapshot, sources } })
  }
  if (isDone)
    tx.update('stackCopies', copy.id, {
      state: 'ready',
      restoreMs: Math.round(tx.clusterMs - copy.requestedAtMs),
    })
}
