import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { groupBy } from '../../env/group-by.js'
import { getRepository } from '../../model/backups/backups.js'
import { wrongState } from '../../model/errors.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { maxCopyMs } from '../../wire/calls/volume-calls.js'

/**
 * The fair queue of image copies, moves, backups and restores. See "The fair queue" in `src/worker/transfer/DESIGN.md`.
 */

/** Names the owner of a service's copies: its stack, or else itself. That is also the name of its repository. */
export const ownerOfService = (spec: WithName<ServiceSpec>): string =>
  getRepository(spec.Name, getStackName({ spec }))

/** The rules of one queue, such as that of the image copies to one node. */
export interface CopyLimits {
  /** This many copies run at once, whatever their owners are. */
  readonly maxConcurrent: number
  /** An owner with no running copy may exceed `maxConcurrent` after waiting this long for each running copy. */
  readonly waitPerCopyMs: number
}

export interface RunningCopy {
  readonly owner: string
  readonly ageMs: number
}

/** Whether a copy may start. No owner can keep another waiting, however many, large or slow its copies are. */
export function mayStartCopy(
  { maxConcurrent, waitPerCopyMs }: CopyLimits,
  running: readonly RunningCopy[],
  owner: string,
): boolean {
  return (
    running.length < maxConcurrent ||
    running.every((other) => other.owner !== owner && other.ageMs >= waitPerCopyMs * running.length)
  )
}

/** Starts waiting copies round-robin by owner. */
export class FairQueue {
  /** The owners that have waiting copies. The first one has waited longest. */
  readonly #line = new Set<string>()

  /**
   * Offers each waiting copy to `tryStart`, an owner's copies in their order. After each start, that owner goes to the
   * end of the line.
   */
  serve<T>(waiting: readonly T[], ownerOf: (copy: T) => string, tryStart: (copy: T) => boolean): void {
    const byOwner = groupBy(waiting, ownerOf)
    const offered = new Map<string, number>()
    for (const owner of byOwner.keys()) this.#line.add(owner)
    // The loop also visits the owners that it adds again.
    for (const owner of this.#line) {
      const copies = byOwner.get(owner)
      const from = offered.get(owner) ?? 0
      const started = copies?.findIndex((copy, at) => at >= from && tryStart(copy))
      if (started === -1) continue
      this.#line.delete(owner)
      if (started === undefined) continue
      offered.set(owner, started + 1)
      this.#line.add(owner)
    }
  }
}

/**
 * Waits for a copy of data. The caller must end it if this throws.
 * @param spentMs the time that its earlier attempts have taken.
 * @throws {SwarmError} FailedPrecondition after `maxCopyMs`.
 */
export async function withinLimit<T>(env: Env, copy: Promise<T>, spentMs = 0): Promise<T> {
  const ended = Promise.allSettled([copy])
  if (spentMs < maxCopyMs && (await inTime(env, maxCopyMs - spentMs, ended)) !== undefined) return copy
  throw wrongState(
    `it has not finished within ${maxCopyMs / 3600_000} hours: check the network and the disks`,
  )
}
