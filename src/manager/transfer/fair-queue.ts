import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import { groupBy } from '../../env/group-by.js'
import { getRepository } from '../../model/backups/backups.js'
import { wrongState } from '../../model/errors.js'
import type { ServiceSpec, WithName } from '../../model/spec/index.js'
import { getStackName } from '../../model/stacks/stack.js'
import { maxTransferMs } from '../../wire/calls/volume-calls.js'

/**
 * Decides when a long transfer may start: an image transfer, a volume move, a backup or a restore. Each transfer has an
 * owner, usually its stack. Owners take turns, so that one stack with many or slow transfers cannot block the others.
 * See "The fair queue" in `src/worker/transfer/DESIGN.md`.
 */

/**
 * Returns the owner of a service's transfers: its stack, or the service itself if it has none. Its backup repository
 * has the same name.
 */
export const ownerOfService = (spec: WithName<ServiceSpec>): string =>
  getRepository(spec.Name, getStackName({ spec }))

/** The rules of one queue, such as that of the image transfers to one node. */
export interface TransferLimits {
  /** This many transfers run at once, whatever their owners are. */
  readonly maxConcurrent: number
  /**
   * Beyond `maxConcurrent`, an owner with no running transfer may still start one, once every running transfer has run
   * for this long, multiplied by the number of running transfers.
   */
  readonly waitPerTransferMs: number
}

export interface RunningTransfer {
  readonly owner: string
  readonly ageMs: number
}

/** Whether a transfer may start. No owner can keep another waiting, however many, large or slow its transfers are. */
export function mayStartTransfer(
  { maxConcurrent, waitPerTransferMs }: TransferLimits,
  running: readonly RunningTransfer[],
  owner: string,
): boolean {
  return (
    running.length < maxConcurrent ||
    running.every((other) => other.owner !== owner && other.ageMs >= waitPerTransferMs * running.length)
  )
}

/** Starts waiting transfers round-robin by owner. */
export class FairQueue {
  /** The owners that have waiting transfers. The first one has waited longest. */
  readonly #line = new Set<string>()

  /**
   * Offers each waiting transfer to `tryStart`, an owner's transfers in their order. After each start, that owner goes to the
   * end of the line.
   */
  serve<T>(
    waiting: readonly T[],
    ownerOf: (transfer: T) => string,
    tryStart: (transfer: T) => boolean,
  ): void {
    const byOwner = groupBy(waiting, ownerOf)
    const offered = new Map<string, number>()
    for (const owner of byOwner.keys()) this.#line.add(owner)
    // Iterating a `Set` also visits the entries that are added meanwhile, so an owner that moves to the end gets
    // another turn.
    for (const owner of this.#line) {
      const transfers = byOwner.get(owner)
      if (transfers === undefined) {
        this.#line.delete(owner)
        continue
      }
      const from = offered.get(owner) ?? 0
      const started = transfers.findIndex((transfer, index) => index >= from && tryStart(transfer))
      // An owner that could start nothing keeps its place.
      if (started === -1) continue
      this.#line.delete(owner)
      offered.set(owner, started + 1)
      this.#line.add(owner)
    }
  }
}

/**
 * Waits for a transfer, up to a time limit. If this throws, the caller must abort the transfer.
 * @param spentMs the time that its earlier attempts have taken.
 * @throws {SwarmError} FailedPrecondition after `maxTransferMs`.
 */
export async function awaitWithinTimeLimit<T>(env: Env, transfer: Promise<T>, spentMs = 0): Promise<T> {
  const ended = Promise.allSettled([transfer])
  if (spentMs < maxTransferMs && (await inTime(env, maxTransferMs - spentMs, ended)) !== undefined)
    return transfer
  throw wrongState(
    `it has not finished within ${maxTransferMs / 3600_000} hours: check the network and the disks`,
  )
}
