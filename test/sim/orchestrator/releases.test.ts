import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { LoopFactory } from '../../../src/manager/loop/loop.js'
import type { Tx } from '../../../src/store/store.js'
import { firstSeed, seedCount } from '../seeds.js'
import { imageOf, runReleases } from './releases.js'

const seeds = seedCount(15, 500)

/** Plays histories with a fault, until one of them notices it. */
async function playWith(planted: LoopFactory, broken?: string[]): Promise<void> {
  for (let seed = 1; seed <= 200; seed++) await runReleases(seed, [planted], broken)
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

test(`a slot without a broken program serves in ${seeds} random histories, from seed ${firstSeed}`, async () => {
  for (let seed = firstSeed; seed < firstSeed + seeds; seed++) await runReleases(seed)
})

test(`that also holds with rollbacks to broken releases, from seed ${firstSeed}`, async () => {
  for (let seed = firstSeed; seed < firstSeed + seeds / 2; seed++)
    await runReleases(seed, [], undefined, true)
})

test('the seeds that once found a bug pass', async () => {
  for (const seed of [30_658, 31_280, 31_378, 41_269, 9_100_000, 240_060_274, 777_210_155])
    await runReleases(seed)
})

test('a slot that is removed and added again does not return to an older release than its data has seen', () =>
  runReleases(787_626_816))

test('a drained slot keeps its release through later ones, although none has proved good', () =>
  runReleases(589_617_338))

test('the simulation notices if the good release is forgotten', async () => {
  const forget = fault((tx, id) => {
    if (tx.services.get(id)?.good) tx.update('services', id, { good: undefined })
  })
  await assert.rejects(playWith(forget), /do not serve/)
})

test('the simulation notices if an update no longer counts the slots that it has taken down', async () => {
  const excuse = fault((tx, id) => {
    const task = tx.tasks.get(id)
    const { Mode, UpdateConfig: { Order, Parallelism = 0 } = {} } =
      tx.services.get(task?.serviceId)?.spec ?? {}
    // Other updates cannot exceed their limit, and would only go wrong in other ways.
    if (Order !== 'stop-first' || (Mode?.Replicated?.Replicas ?? Infinity) <= Parallelism) return
    if (!task || !imageOf(task).startsWith('exits') || task.restart?.failedUpdate) return
    tx.update('tasks', id, { restart: { attempts: 1, quickFailures: 1, failedUpdate: true } })
    const { id: serviceId, updateStatus } = tx.services.get(task.serviceId) ?? assert.fail(id)
    if (updateStatus)
      tx.update('services', serviceId, {
        updateStatus: { ...updateStatus, rollout: { slots: 1, failures: 1 } },
      })
  })
  await assert.rejects(playWith(excuse, ['exits']), /slots are down at a time/)
})

test('a service without a good release does not roll back to a spec that fits no node', () =>
  runReleases(1_001_144))
