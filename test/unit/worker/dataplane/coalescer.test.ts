import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Coalescer } from '../../../../src/worker/dataplane/coalescer.js'
import { settle } from '../../../lib/fakes/simulated-env.js'

test('calls during a run share the next one', async () => {
  const ends: (() => void)[] = []
  const coalescer = new Coalescer(async () => {
    const run = ends.length + 1
    await new Promise<void>((resolve) => ends.push(resolve))
    return run
  })
  const first = [coalescer.run(), coalescer.run()]
  await settle()
  const second = [coalescer.run(), coalescer.run()]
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
  const coalescer = new Coalescer(async () => {
    if (++runs === 1) throw new Error('busy')
    return runs
  })
  const failing = coalescer.run()
  await assert.rejects(failing, { message: 'busy' })
  assert.equal(await coalescer.run(), 2)
})
