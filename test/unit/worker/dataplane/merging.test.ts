import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Merging } from '../../../../src/worker/dataplane/merging.js'
import { settle } from '../../../lib/simulated-env.js'

test('calls during a run share the next one', async () => {
  const ends: (() => void)[] = []
  const merging = new Merging(async () => {
    const run = ends.length + 1
    await new Promise<void>((resolve) => ends.push(resolve))
    return run
  })
  const first = [merging.run(), merging.run()]
  await settle()
  const second = [merging.run(), merging.run()]
  await settle()
  assert.equal(ends.length, 1)
  ends[0]?.()
  assert.deepEqual(await Promise.all(first), [1, 1])
  await settle()
  ends[1]?.()
  assert.deepEqual(await Promise.all(second), [2, 2])
})

test('a run that failed does not keep the next one from starting', async () => {
  let runs = 0
  const merging = new Merging(async () => {
    if (++runs === 1) throw new Error('busy')
    return runs
  })
  const failing = merging.run()
  await assert.rejects(failing, { message: 'busy' })
  assert.equal(await merging.run(), 2)
})
