import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LoopFactory } from '../../../src/manager/loop/loop.js'
import type { Tx } from '../../../src/store/store.js'
import { firstSeed, seedCount } from '../seeds.js'
import { imageOf, runReleases } from './releases.js'

const seeds = seedCount(40, 400)

async function play(first: number, planted: readonly LoopFactory[] = [], images?: string[]): Promise<void> {
  for (let seed = first; seed < first + seeds; seed++) await runReleases(seed, planted, images)
}

/** Returns a loop that calls `spoil` with the ID of each object that changes. */
function fault(spoil: (tx: Tx, id: string) => void): LoopFactory {
  return ({ newQueue }) => {
    const ids = newQueue()
    return {
      name: 'planted fault',
      onChange: ({ id }) => ids.add(id),
      tick: (work) => work.updateInChunks(ids, 100, spoil),
    }
  }
}

test(`bad releases harm no other slot in ${seeds} random histories, from seed ${firstSeed}`, () =>
  play(firstSeed))

test('the simulation notices if the good release is forgotten', async () => {
  const forget = fault((tx, id) => {
    if (tx.services.get(id)?.good) tx.update('services', id, { good: undefined })
  })
  await assert.rejects(play(1, [forget]), /untouched slots lack the good release/)
})

test('the simulation notices if an update no longer counts the slots that it has taken down', async () => {
  const excuse = fault((tx, id) => {
    const task = tx.tasks.get(id)
    const { Mode, UpdateConfig: { Order, Parallelism = 0 } = {} } =
      tx.services.get(task?.serviceId)?.spec ?? {}
    // Other updates cannot exceed their limit, and would only go wrong in other ways.
    if (Order !== 'stop-first' || (Mode?.Replicated?.Replicas ?? Infinity) <= Parallelism) return
    if (task && imageOf(task) !== 'app:1' && !task.restart?.failedUpdate)
      tx.update('tasks', id, { restart: { attempts: 1, quickFailures: 1, failedUpdate: true } })
  })
  await assert.rejects(play(1, [excuse], ['exits']), /slots are down at a time/)
})
