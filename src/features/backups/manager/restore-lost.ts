// Restores the data of lost nodes, one set after another, and may then remove such a node. A set that fails leaves a
// warning, and the others go on.
import { isDeepStrictEqual } from 'node:util'
import type { Env } from '../../../env/env.js'
import { newId } from '../../../env/id.js'
import { writeOrPreview } from '../../../manager/control/dry-run.js'
import type { WriteArgs } from '../../../manager/control/interface.js'
import { findNode } from '../../../manager/control/lookup.js'
import { forgetCopies } from '../../../manager/data/choices.js'
import { isRebuildable } from '../../../manager/data/copies.js'
import { listCopiesInUse } from '../../../manager/data/mounts.js'
import { findActiveMove } from '../../../manager/data/moves.js'
import type { PreparedStep, StoredKind } from '../../../manager/operations/kind.js'
import {
  addWarnings,
  awaitNodes,
  createOperation,
  listRunningOperations,
  setStatus,
  undoOperation,
} from '../../../manager/operations/operations.js'
import type { ManagerContext } from '../../../manager/part.js'
import { nodeArgument } from '../../../manager/policy/node-argument.js'
import { SwarmError, wrongState } from '../../../model/errors.js'
import { getHostname, type Node, type StoredOperation } from '../../../model/objects.js'
import { done, running, undone } from '../../../model/operations/operations.js'
import { errorWithRemedies, otherStep } from '../../../model/problems/remedies.js'
import { argv } from '../../../model/text/shell.js'
import type { Tx, View } from '../../../store/store.js'
import {
  groupIntoSets,
  listLostParts,
  splitByBackup,
  warnOfNewerDatabases,
  type LostPart,
  type LostSet,
} from './lost-data.js'
import { findJobs, prepareSet } from './prepare-restore.js'
import { createRestoreSet, restoreSetKind } from './restore-set.js'

/** Implements `Control.restoreLostData`. */
export function createLostRestore(env: Env, tx: Tx, { author, ...terms }: WriteArgs<'restoreLostData'>) {
  const earlier = listRunningOperations(tx).find(({ kind }) => kind === 'restore-lost')
  if (earlier !== undefined) {
    const { triedReplicas: _tried, ...its } = getTerms(earlier)
    // A second run on a terminal is not asked about the jobs again.
    if (isDeepStrictEqual(its, { ...terms, rerunsJobs: its.rerunsJobs })) return { id: earlier.id }
    const watch = otherStep('wait for its operation', argv('skep operation watch', earlier.id))
    throw errorWithRemedies(
      'FailedPrecondition',
    )`the data of ${earlier.subject} is being restored: ${watch} first`
  }
  const node = terms.lostNodeId === undefined ? undefined : findNode(tx, terms.lostNodeId)
  if (node !== undefined) mustBeRemovable(tx, node)
  return createOperation(tx, {
    id: newId(env),
    kind: 'restore-lost',
    subject: node === undefined ? 'all lost nodes' : getHostname(node),
    author,
    childIds: [],
    lostData: { ...terms, triedReplicas: [] },
  })
}

function mustBeRemovable(view: View, node: Node): void {
  const name = nodeArgument(view, node)
  if (node.status.state !== 'down') throw wrongState(`node ${name} is not lost: it is ${node.status.state}`)
  if (node.spec.Role !== 'manager') return
  const demote = otherStep('demote it', argv('docker node demote', name))
  throw errorWithRemedies('FailedPrecondition')`node ${name} is a manager: ${demote} first`
}

export const restoreLostKind: StoredKind<ManagerContext> = {
  name: 'restore-lost',

  prepare(manager, operation) {
    const { view } = manager
    const { lostNodeId, triedReplicas } = getTerms(operation)
    // A set that is being undone waits for a node, which may be down. That must not hold up the others.
    const child = listSets(view, operation).at(-1)
    if (child?.status.state === 'running' && child.status.step !== 'undoing')
      return () => running('copying', `${child.subject}: ${child.status.message}`)

    const lost = listLostParts(view, lostNodeId)
    const isBusy = ({ volumes }: LostPart) => volumes.some((name) => findActiveMove(view, name) !== undefined)
    const sets = groupIntoSets(
      view,
      lost.filter(({ replica }) => !triedReplicas.includes(replica)),
    )
    const next = sets.find(({ parts }) => !parts.some(isBusy))
    if (next !== undefined) return prepareNextSet(manager, operation, next)
    // A failover or another user has been faster.
    const [busy] = sets
    if (busy !== undefined) return () => running('waiting', `Waiting for another restore of ${busy.owner}`)
    return prepareEnd(manager, operation, lost)
  },

  undo(tx, operation, reason) {
    for (const { id, status } of listSets(tx, operation))
      if (status.state === 'running') setStatus(tx, id, undoOperation(restoreSetKind, tx, id, reason))
    const sets = listSets(tx, operation)
    const restored = sets.filter(({ status }) => status.state === 'done').map(({ subject }) => subject)
    const stays = [
      restored.length > 0 ? `Only ${restored.join(', ')} got data from the backups` : 'Nothing was restored',
      ...(tx.nodes.get(getTerms(operation).lostNodeId) ? [`${operation.subject} stays in the swarm`] : []),
    ]
    return undone(`${stays.join(', and ')}: ${reason}`)
  },
}

async function prepareNextSet(
  manager: ManagerContext,
  operation: StoredOperation,
  set: LostSet,
): Promise<PreparedStep> {
  const { env, view } = manager
  const { id, author, childIds } = operation
  const terms = getTerms(operation)
  const lostData = {
    ...terms,
    triedReplicas: [...terms.triedReplicas, ...set.parts.map(({ replica }) => replica)],
  }
  const skip =
    (warnings: readonly string[]): PreparedStep =>
    (tx) => {
      tx.update('operations', id, { lostData })
      addWarnings(tx, id, warnings)
      return running('preparing', 'Looking for the backups')
    }
  const earlierDelay = awaitNodes(view)
  try {
    const { saved } = await splitByBackup(manager, set.parts)
    if (saved.length === 0) return skip([])
    const { parts, warnings } = await prepareSet(manager, findJobs(view, saved), terms)
    // A dry run, because a refusal within the step would undo the whole operation.
    await writeOrPreview(manager, true, (tx) => createRestoreSet(env, tx, { parts }))
    return (tx) => {
      if (hasChanged(tx, saved, terms.lostNodeId)) return operation.status
      const child = createRestoreSet(env, tx, { parts, author })
      tx.update('operations', id, { lostData, childIds: [...childIds, child.id] })
      addWarnings(tx, id, [...warnings, ...warnOfNewerDatabases(tx, saved)])
      return running('copying', `Restoring ${set.owner}`)
    }
  } catch (error) {
    if (!(error instanceof SwarmError)) throw error
    const delay = earlierDelay ?? awaitNodes(view)
    return delay === undefined ? skip([`${set.owner}: ${error.message}`]) : () => delay
  }
}

/** Reading the backups takes time, in which the node may have returned with newer data. */
function hasChanged(view: View, parts: readonly LostPart[], nodeId: string | undefined): boolean {
  const lost = listLostParts(view, nodeId)
  return parts.some(({ replica, volumes }) => {
    const still = lost.find((part) => part.replica === replica)?.volumes ?? []
    return volumes.some((name) => !still.includes(name) || findActiveMove(view, name) !== undefined)
  })
}

/** @throws {SwarmError} FailedPrecondition if the operation has missed its goal. */
async function prepareEnd(
  manager: ManagerContext,
  operation: StoredOperation,
  lost: readonly LostPart[],
): Promise<PreparedStep> {
  const { lostNodeId } = getTerms(operation)
  const { saved, unsaved } = await splitByBackup(manager, lost).catch((error: unknown) => {
    // The warnings already say that the target cannot be read.
    if (error instanceof SwarmError) return { saved: lost, unsaved: [] }
    throw error
  })
  const failed = saved.map(({ replica, volumes }) => `${replica} still lacks ${volumes.join(' and ')}`)
  const gone = unsaved.map(({ replica, volume }) => `${replica} still lacks ${volume}, which has no backup`)
  // No further restore could bring data without a backup, so that does not keep the node.
  if (failed.length > 0 || (gone.length > 0 && lostNodeId === undefined))
    throw wrongState(`${[...failed, ...gone].join('; ')}. See 'skep status'`)
  if (lostNodeId === undefined) return () => done('No service lacks data of a lost node')

  await removeNode(manager, lostNodeId)
  return () => done([`${operation.subject} is no longer in the swarm`, ...gone].join('. '))
}

async function removeNode({ store, view, control }: ManagerContext, id: string): Promise<void> {
  const node = view.nodes.get(id)
  if (node === undefined) return
  mustBeRemovable(view, node)
  // A lost standby has nothing of its own. Without its record, it copies the primary on another node.
  await store.update((tx) => {
    for (const copy of listCopiesInUse(tx, id)) if (isRebuildable(tx, copy)) forgetCopies(tx, copy.source, id)
  })
  await control.removeNode({ id, force: true })
}

const listSets = (view: View, { childIds }: StoredOperation): readonly StoredOperation[] =>
  childIds.flatMap((id) => view.operations.get(id) ?? [])

function getTerms({ id, lostData }: StoredOperation): NonNullable<StoredOperation['lostData']> {
  if (lostData === undefined) throw new Error(`operation ${id} restores no lost data`)
  return lostData
}
