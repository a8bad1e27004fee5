import assert from 'node:assert/strict'
import { test } from 'node:test'
import { seeds } from '../seeds.js'
import type { Build } from './builds.js'
import { FailoverShop, type Joiner } from './failover-shop.js'
import { faults } from './faults.js'
import type { Machine } from './machine.js'
import { simulateHistory } from './simulation.js'

export type Play = (shop: FailoverShop) => Promise<void>

export async function failureOf(
  seed: number,
  play: Play,
  build?: Build,
  roles?: readonly Joiner[],
): Promise<string | undefined> {
  const { failure } = await simulateHistory(seed, async (cluster) => {
    const shop = new FailoverShop(cluster)
    await shop.start(build, roles)
    await play(shop)
  })
  return failure
}

export function history(name: string, play: Play, roles?: readonly Joiner[]): void {
  test(name, async () => {
    for (const seed of seeds(1, 3)) {
      const failure = await failureOf(seed, play, undefined, roles)
      assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
    }
  })
}

/** @returns what repairs the fault. */
export function injectFault({ cluster }: FailoverShop, name: string, victim: Machine): () => unknown {
  return name === 'suspension' ? victim.suspend() : (faults[name] ?? assert.fail(name))(cluster, victim)
}
