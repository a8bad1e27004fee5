// With the label `skep.witness=bucket`, the bucket of the backups casts the third vote beside two managers.
import { argv } from '../text/shell.js'
import type { SwarmSpec } from '../spec/index.js'

export const witnessLabel = 'skep.witness'
export const addWitnessCommand = argv('skep label', `${witnessLabel}=bucket`)
export const removeWitnessCommand = argv('skep label --rm', witnessLabel)

/**
 * - `unused`: the bucket has no vote, because the swarm does not have two managers, or awaits `skep backup take-over`.
 * - `changing`: the leader is adding or removing the vote, or a manager has not tried it yet.
 * - `failing`: a manager cannot use the vote.
 * - `lost`: the object with the votes is missing, forged or outdated. Only a new witness can vote again.
 * - `ready`: each manager that responds has tried the vote with success.
 */
export const bucketVoteStates = ['unused', 'changing', 'failing', 'lost', 'ready'] as const
export type BucketVoteState = (typeof bucketVoteStates)[number]

export function wantsBucketWitness(cluster: { readonly spec: SwarmSpec } | undefined): boolean {
  return cluster?.spec.Labels?.[witnessLabel] === 'bucket'
}
