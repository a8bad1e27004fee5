// Empties a node. Its volumes move one by one, so that each service is down only while its own data travels. The node
// stays active meanwhile: if a move fails, its tasks start there again.
import { wrongState } from '../model/errors.js'
import { chooseNextMove } from '../model/nodes/drain.js'
import {
  getHostname,
  type DrainTerms,
  type Node,
  type OperationStatus,
  type StoredOperation,
  type VolumeMove,
} from '../model/objects.js'
import { done, running, undone } from '../model/operations/operations.js'
import { mayRun } from '../model/tasks/task-predicates.js'
import { argv, quoteCommand } from '../model/text/shell.js'
import { parseVolumeName, volumeKey } from '../model/volumes/local-volumes.js'
import { describeLock } from '../model/volumes/lock.js'
import { hasEnded } from '../model/volumes/volume-move.js'
import type { Tx, View } from '../store/store.js'
import { findNode } from './control/lookup.js'
import { moveVolume } from './control/volume-moves.js'
import { findCopy } from './data/copies.js'
import { listCopiesInUse } from './data/mounts.js'
import { abandonMove, listWaitingReplicas } from './data/moves.js'
import { DrainPlanner } from './drain-plan.js'
import type { ManagerContext } from './part.js'
import { nodeArgument } from './policy/node-argument.js'
import type { PreparedStep, StoredKind } from './operations/kind.js'
import { getMoveStatus } from './operations/moves.js'
import { addWarnings, cancelReason, awaitNodes } from './operations/operations.js'

type DataPlan = Pick<Awaited<ReturnType<DrainPlanner['plan']>>, 'moves' | 'obstacles'>

export const drainKind: StoredKind<ManagerContext> = {
  name: 'drain',

  async prepare(manager, operation, signal) {
    const { env, store, view, parts } = manager
    const terms = getTerms(operation)
    const node = view.nodes.get(terms.nodeId)
    if (node === undefined) throw wrongState(`${operation.subject} has left the swarm`)

    const moves = listMoves(view, operation)
    const awaitedMove = describeRunningMove(view, moves.at(-1), env.nowMs())
    if (awaitedMove !== undefined) return () => awaitedMove
    const awaitedTasks = operation.status.step === 'stopping' ? describeStop(view, node) : undefined
    if (awaitedTasks !== undefined) return () => awaitedTasks

    const findDelay = () => awaitNodes(view) ?? awaitLocks(view, node)
    const earlierDelay = findDelay()
    // A drained node gets a plan too, because a task may have brought new data just before the drain.
    const planner = new DrainPlanner(env, { view, clock: store.clock, parts }, node, signal)
    const plan = terms.movesData ? await planner.plan(true) : { moves: [], obstacles: [] }
    const delay = plan.obstacles.length > 0 ? (earlierDelay ?? findDelay()) : undefined
    if (delay !== undefined) return () => delay
    const step = chooseStep(manager, operation, plan, moves)
    return (tx) => {
      addWarnings(tx, operation.id, listUnstartedReplicas(tx, moves.at(-1)))
      return step(tx)
    }
  },

  undo(tx, operation, reason) {
    const { nodeId, formerAvailability = 'drain' } = getTerms(operation)
    for (const move of listMoves(tx, operation)) if (!hasEnded(move)) abandonMove(tx, move)
    const node = tx.nodes.get(nodeId)
    if (node?.spec.Availability === 'drain') setAvailability(tx, node, formerAvailability)
    const cause = reason === cancelReason ? `The drain of ${operation.subject} was cancelled` : reason
    return undone([cause, ...describeMoved(tx, operation)].join('. '))
  },
}

function chooseStep(
  { env }: ManagerContext,
  operation: StoredOperation,
  plan: DataPlan,
  moves: readonly VolumeMove[],
): PreparedStep {
  const { id, subject, author, childIds, status } = operation
  const terms = getTerms(operation)
  const next = chooseNextMove(plan.moves, moves)
  return (tx) => {
    const node = findNode(tx, terms.nodeId)
    if (next !== undefined) {
      const { volume: name, to, replace } = next
      // A new leader may have just marked the nodes as unknown.
      if ([node.id, to].some((id) => tx.nodes.get(id)?.status.state !== 'ready')) return status
      const move = moveVolume(tx, { name, from: node.id, to, replace, author }, { env })
      tx.update('operations', id, { childIds: [...new Set([...childIds, move.id])] })
      return running('copying', `Moving ${name}`)
    }
    if (plan.moves.length + plan.obstacles.length > 0) return giveUp(tx, operation, node, plan)
    if (status.step !== 'stopping') {
      const formerAvailability = terms.formerAvailability ?? node.spec.Availability ?? 'active'
      tx.update('operations', id, { drain: { ...terms, formerAvailability } })
      setAvailability(tx, node, 'drain')
      return running('stopping', 'Waiting for tasks to stop')
    }
    if (countTasks(tx, node) === 0) return done(`No task runs on ${subject}`)
    if (node.status.state !== 'down') return status
    addWarnings(tx, id, [`${subject} is down, so nobody knows whether its tasks have stopped`])
    return done(`${subject} is drained, but down`)
  }
}

/** Ends a drain whose node has kept some data. The moves that have failed say why. */
function giveUp(
  tx: Tx,
  operation: StoredOperation,
  node: Node,
  { moves, obstacles }: DataPlan,
): OperationStatus {
  const reasons = obstacles.map(
    ({ name, users, reason }) => `Cannot move ${name} of ${users.join(', ')}: ${reason}`,
  )
  addWarnings(tx, operation.id, reasons)
  const replicas = [...new Set([...moves, ...obstacles].flatMap(({ users }) => users))].join(', ')
  const command = quoteCommand(argv('skep drain', nodeArgument(tx, node)))
  const reason = `${operation.subject} still has data of ${replicas}, so this command did not drain it. Fix that, and run it again. To leave the data there, run ${command}`
  return drainKind.undo(tx, operation, reason)
}

/** A move that is being undone waits for its target, which may be down. That must not hold up the other volumes. */
function describeRunningMove(
  view: View,
  move: VolumeMove | undefined,
  unixMs: number,
): OperationStatus | undefined {
  if (move === undefined) return undefined
  const { state, step, message } = getMoveStatus(view, move, unixMs)
  if (state !== 'running' || step === 'undoing') return undefined
  return running('copying', `${move.volumes.join(', ')}: ${message}`)
}

/** A backup or a restore of a volume ends by itself. */
function awaitLocks(view: View, node: Node): OperationStatus | undefined {
  for (const copy of listCopiesInUse(view, node.id)) {
    if (copy.lock === undefined || copy.lock.kind === 'undo') continue
    return running('waiting', `Waiting, because ${describeLock(volumeKey(copy), copy.lock)}`)
  }
  return undefined
}

/** @throws {SwarmError} FailedPrecondition if the node is no longer drained. */
function describeStop(view: View, node: Node): OperationStatus | undefined {
  if (node.spec.Availability !== 'drain')
    throw wrongState(`Someone has ended the drain of ${getHostname(node)}`)
  const count = countTasks(view, node)
  if (count === 0 || node.status.state === 'down') return undefined
  return running('stopping', `Waiting for tasks to stop: ${count} left`)
}

function listUnstartedReplicas(view: View, move: VolumeMove | undefined): readonly string[] {
  if (move?.state !== 'done') return []
  const { volumes, to } = move
  const users = volumes.flatMap((name) => findCopy(view, parseVolumeName(name), to.nodeId)?.users ?? [])
  const waiting = listWaitingReplicas(view, move).filter((replica) => users.includes(replica))
  return waiting.map((replica) => `${replica} did not start on ${to.hostname} in time`)
}

function describeMoved(view: View, operation: StoredOperation): readonly string[] {
  const moved = listMoves(view, operation).filter(({ state }) => state === 'done')
  return moved.map(({ volumes, to }) => `${volumes.join(', ')} has moved to ${to.hostname}, and stays there`)
}

function setAvailability(tx: Tx, { id, spec }: Node, Availability: string): void {
  if (spec.Availability !== Availability) tx.update('nodes', id, { spec: { ...spec, Availability } })
}

const countTasks = (view: View, { id }: Node): number => view.tasks.by('node', id).filter(mayRun).length

const listMoves = (view: View, { childIds }: StoredOperation): readonly VolumeMove[] =>
  childIds.flatMap((id) => view.volumeMoves.get(id) ?? [])

function getTerms({ id, drain }: StoredOperation): DrainTerms {
  if (drain === undefined) throw new Error(`operation ${id} is no drain`)
  return drain
}
