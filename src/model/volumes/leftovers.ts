/** Why a volume or directory that no service uses is still on a node. */
export const leftoverOrigins = [
  'old-copy',
  'newer-copy',
  'other-copy',
  'set-aside',
  'anonymous',
  'removed',
  'scratch',
  'transfer',
] as const
export type LeftoverOrigin = (typeof leftoverOrigins)[number]

/** A survey ends at these limits, because its reply must be small, and must come within minutes. */
export const surveyLimits = { files: 100_000, bytes: 10 * 2 ** 30 } as const

/** The files that a node has just found in a volume. They show whether another volume has the same files. */
export interface Survey {
  /** A hash that changes with every write to the tree. */
  readonly stamp: string
  /** For each file, link and directory: a hash of its path, a space, and a hash of its version. */
  readonly files: readonly string[]
  /** False if the tree exceeds `surveyLimits`. */
  readonly isComplete: boolean
}
