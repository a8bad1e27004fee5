// Chooses the backups of a failover. Replicas that were lost together return with a set, as in a user's restore.
import type { ManagerContext } from '../../../manager/part.js'
import { wrongState } from '../../../model/errors.js'
import type { VolumeRestore } from '../../../model/objects.js'
import { overlaps } from '../../../model/volumes/local-volumes.js'
import type { View } from '../../../store/store.js'
import type { FailoverPlan } from './failover.js'
import { describeSnapshot, findSet } from './find-set.js'
import { isFollowedBy } from './sets.js'

export interface FailoverPart {
  readonly plan: FailoverPlan
  readonly snapshot: VolumeRestore['snapshot']
}

/** Lists the lost replicas whose backups form sets with those of `plan`, itself first. Shared data counts once. */
export function listSetMembers(lost: readonly FailoverPlan[], plan: FailoverPlan): readonly FailoverPlan[] {
  const members = new Set([plan])
  const isTaken = ({ copies }: FailoverPlan) =>
    [...members].some((member) => member.copies.some((own) => copies.some((copy) => overlaps(own, copy))))
  for (const member of members) {
    for (const other of lost) {
      const isRelated = isFollowedBy(member, other) || isFollowedBy(other, member)
      if (isRelated && !isTaken(other)) members.add(other)
    }
  }
  return [...members]
}

/** @throws {SwarmError} if a replica has no backup, or the target cannot be read. */
export async function chooseFailoverParts(
  { env, view, nodeId, getCallee }: ManagerContext,
  plans: readonly FailoverPlan[],
): Promise<readonly FailoverPart[]> {
  const newest = plans.map((plan) => ({ plan, snapshot: getLastSnapshot(view, plan) }))
  if (plans.length === 1) return newest

  const callee = getCallee(nodeId)
  const wanted = plans.flatMap(({ id, copies }) => {
    const job = view.backups.get(id)
    return job === undefined ? [] : { job, names: copies.map(({ source }) => source) }
  })
  const { members } = await findSet(view, callee, wanted, { untilMs: Infinity, nowMs: env.nowMs() })
  const parts: FailoverPart[] = []
  for (const part of newest) {
    const member = members.find(({ replica }) => replica === part.plan.id)
    if (member === undefined || member.chosen.id === part.snapshot.id) parts.push(part)
    else parts.push({ ...part, snapshot: await describeSnapshot(view, callee, member, member.chosen) })
  }
  return parts
}

function getLastSnapshot(view: View, plan: FailoverPlan): VolumeRestore['snapshot'] {
  const { repository = '', last } = view.backups.get(plan.id) ?? {}
  if (last?.snapshot === undefined) throw wrongState('its node or its data has just changed')
  const { id, generation, atMs, clusterMs } = last.snapshot
  return { repository, generation, id, atMs, clusterMs, bytes: last.bytes }
}
