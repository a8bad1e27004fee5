import assert from 'node:assert/strict'
import { test } from 'node:test'
import { unevenWeights } from '../../../../src/features/https/uneven-weights.js'

/** Shares out requests as Traefik does. Returns each task's error rate if every `period`th request fails. */
function measureErrorRates(taskCount: number, period: number): readonly number[] {
  const weights = unevenWeights(Array.from({ length: taskCount }, (_, at) => ({ id: `task${at}` })))
  const tasks = [...weights.values()].map((weight) => ({ weight, due: 1 / weight, requests: 0, errors: 0 }))
  for (let number = 0; number < 6000; number++) {
    const next = tasks.reduce((first, task) => (task.due < first.due ? task : first))
    next.due += 1 / next.weight
    next.requests++
    if (number % period === 0) next.errors++
  }
  return tasks.map(({ requests, errors }) => errors / requests)
}

test('requests that fail in a rhythm hit all tasks alike', () => {
  for (let taskCount = 2; taskCount <= 9; taskCount++)
    for (let period = 2; period <= 5; period++)
      for (const rate of measureErrorRates(taskCount, period))
        assert.ok(Math.abs(rate - 1 / period) < 0.06, `${taskCount} tasks, period ${period}: ${rate}`)
})
