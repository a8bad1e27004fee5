// Deletes the leftovers that hold nothing unique, for `skep prune` and for their expiry. It asks the nodes for the
// evidence right before each deletion, and `leftover-proof.ts` judges it.
import { leftoversFeature, clusterVersion, nodeHasFeature } from '../../model/cluster/cluster-version.js'
import type { LocalVolume } from '../../model/objects.js'
import type { DataFacts } from '../../model/volumes/data-check.js'
import type { View } from '../../store/schema.js'
import { volumeCalls } from '../../wire/calls/volume-calls.js'
import type { CalleeOf, CallOptions } from '../../wire/rpc/index.js'
import {
  doubtFiles,
  doubtLeftover,
  findObstacle,
  findObstacleOnDisk,
  findSuccessor,
  listCopiesInUse,
  mayBeUnique,
} from './leftover-proof.js'
import { listLeftovers, type Leftover } from './leftovers.js'

export interface RemovalContext {
  /** Returns the store with all writes that were committed before the call. */
  readonly readView: () => Promise<View>
  readonly getCallee: CalleeOf
  readonly options: CallOptions
}

/** Why a leftover stays. */
export interface Retention {
  readonly reason: string
  /** True for an obstacle, and false for a doubt. See `leftover-proof.ts`. */
  readonly mayBeNeeded: boolean
}

/** A proof is empty if the leftover is. */
interface Proof {
  readonly stamp?: string
  readonly successor?: LocalVolume
}

const obstacle = (reason: string): Retention => ({ reason, mayBeNeeded: true })
const doubt = (reason: string): Retention => ({ reason, mayBeNeeded: false })

/**
 * Deletes a leftover if it provably holds nothing unique.
 * @returns why it stays, or undefined if it is gone. After a dry run, it would be.
 * @throws {SwarmError} if a node fails.
 */
export async function removeIfRedundant(
  context: RemovalContext,
  leftover: Leftover,
  dryRun = false,
): Promise<Retention | undefined> {
  const verdict = await judge(context, leftover)
  if ('reason' in verdict) return verdict
  // The surveys may have taken minutes.
  const { stamp, successor } = verdict
  if (!isStillValid(await context.readView(), leftover, successor))
    return obstacle('its use has just changed')
  if (dryRun) return undefined
  const request = { name: leftover.volume.name, ...(stamp !== undefined && { stamp }) }
  const { getCallee, options } = context
  const isRemoved = await getCallee(leftover.node.id).call(volumeCalls.removeUnchanged, request, options)
  return isRemoved ? undefined : obstacle('it has just changed, or a container has it')
}

function isStillValid(view: View, leftover: Leftover, successor: LocalVolume | undefined): boolean {
  const [current] = listLeftovers(view, leftover.node, [leftover.volume])
  if (current?.origin !== leftover.origin) return false
  if ((findObstacle(view, current) ?? doubtLeftover(view, current)) !== undefined) return false
  if (successor === undefined) return true
  return listCopiesInUse(view, current).some(
    ({ id, marker }) => id === successor.id && marker?.id === successor.marker?.id,
  )
}

async function judge(context: RemovalContext, leftover: Leftover): Promise<Retention | Proof> {
  const { getCallee, options } = context
  const { node, volume } = leftover
  const view = await context.readView()
  const canSurvey = (nodeId: string) =>
    clusterVersion(view) >= leftoversFeature.since &&
    nodeHasFeature(view.nodes.get(nodeId) ?? {}, leftoversFeature)
  const inspect = async (nodeId: string, source: string): Promise<DataFacts | undefined> =>
    (await getCallee(nodeId).call(volumeCalls.inspect, [{ type: 'volume', source }], options))[0]

  const inStore = findObstacle(view, leftover)
  if (inStore !== undefined) return obstacle(inStore)
  const copies = listCopiesInUse(view, leftover)
  if (![node.id, ...copies.map(({ nodeId }) => nodeId)].every(canSurvey))
    return obstacle('a node needs an upgrade to check it')
  for (const copy of copies) {
    const onDisk = findObstacleOnDisk(copy, await inspect(copy.nodeId, copy.source))
    if (onDisk !== undefined) return obstacle(onDisk)
  }

  const reason = doubtLeftover(view, leftover)
  if (reason !== undefined) return doubt(reason)
  const facts = await inspect(node.id, volume.name)
  if (facts?.isPlain !== true) return doubt('skepd cannot read its files')
  if (facts.hasFiles === false) return {}
  const successor = findSuccessor(copies, facts)
  if (successor === undefined) return doubt(mayBeUnique)
  // Most differences show in the sizes and times, which spares both nodes the reading of all files.
  const byTimes = await compare(context, leftover, successor, false)
  return 'reason' in byTimes ? byTimes : compare(context, leftover, successor, true)
}

async function compare(
  { getCallee, options }: RemovalContext,
  { node, volume }: Leftover,
  successor: LocalVolume,
  readsContents: boolean,
): Promise<Retention | Proof> {
  const survey = (nodeId: string, name: string) =>
    getCallee(nodeId).call(volumeCalls.survey, { name, readsContents }, options)
  const own = await survey(node.id, volume.name)
  const reason = doubtFiles(own, await survey(successor.nodeId, successor.source), successor)
  return reason === undefined ? { stamp: own.stamp, successor } : doubt(reason)
}
