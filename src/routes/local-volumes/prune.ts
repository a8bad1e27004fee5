// The part of `skep prune` that deletes leftovers.
import { mapLimit } from '../../env/map-limit.js'
import { removeIfRedundant } from '../../manager/data/leftover-removal.js'
import { errorText } from '../../model/errors.js'
import type { View } from '../../store/schema.js'
import type { RequestAccess } from '../access/request-access.js'
import type { PruneResult } from '../schema/prune.js'
import { askNodes, toLeftoverRow } from './list.js'

const nodesAtOnce = 4

type PrunedLeftover = NonNullable<PruneResult['leftovers']>[number]

/** Adds the leftovers to the result of a prune. Deletes those that provably hold nothing unique. */
export async function pruneLeftovers(
  access: RequestAccess,
  result: PruneResult,
  dryRun: boolean,
): Promise<PruneResult> {
  const readView = async () => (await access.manager()).view
  const context = {
    readView,
    getCallee: (id: string) => access.getCallee(id),
    options: { purpose: 'skep prune' },
  }
  let view: View
  try {
    view = await readView()
  } catch (error) {
    // The images of a full disk are gone, even if the swarm has no leader.
    return { ...result, warnings: [errorText(error)] }
  }
  const reports = await askNodes(access, view, { nodeIds: result.nodes.map(({ nodeId }) => nodeId) })
  const leftovers: PrunedLeftover[] = []
  const errors = [...result.errors]
  await Promise.all(
    mapLimit(reports, nodesAtOnce, async ({ nodeId, hostname, leftovers: found }) => {
      for (const leftover of found) {
        const { name, sizeBytes } = leftover.volume
        const kept = await removeIfRedundant(context, leftover, dryRun).catch((error: unknown) => {
          errors.push(`volume ${name} on ${hostname}: ${errorText(error)}`)
          return { reason: 'a node has failed', mayBeNeeded: true }
        })
        leftovers.push({
          name,
          nodeId,
          hostname,
          ...(sizeBytes !== undefined && { sizeBytes }),
          leftover: toLeftoverRow(leftover),
          ...(kept !== undefined && { keptBecause: kept.reason, mayBeNeeded: kept.mayBeNeeded }),
        })
      }
    }),
  )
  leftovers.sort((a, b) => a.name.localeCompare(b.name) || a.hostname.localeCompare(b.hostname))
  return { ...result, leftovers, errors, warnings: reports.flatMap(({ warning }) => warning ?? []) }
}
