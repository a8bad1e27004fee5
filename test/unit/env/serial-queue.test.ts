import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SerialQueue } from '../../../src/env/serial-queue.js'
import { settle } from '../../lib/fakes/simulated-env.js'

test('tasks run one after the other, in the order of the calls', async () => {
  const queue = new SerialQueue()
  const log: string[] = []
  let endFirst = () => {}
  const first = queue.run(async () => {
    log.push('first begins')
    await new Promise<void>((resolve) => (endFirst = resolve))
    log.push('first ends')
    return 1
  })
  const second = queue.run(() => log.push('second'))
  await settle()
  assert.deepEqual(log, ['first begins'])
  assert.equal(queue.isEmpty, false)
  endFirst()
  assert.deepEqual(await Promise.all([first, second]), [1, 3])
  assert.deepEqual(log, ['first begins', 'first ends', 'second'])
  await queue.idle()
  assert.equal(queue.isEmpty, true)
})

test('a task that fails rejects its own call and no other one', async () => {
  const queue = new SerialQueue()
  const failed = queue.run(() => Promise.reject(new Error('disk full')))
  const thrown = queue.run(() => {
    throw new Error('at once')
  })
  const next = queue.run(() => 'done')
  await assert.rejects(failed, /disk full/)
  await assert.rejects(thrown, /at once/)
  assert.equal(await next, 'done')
  await queue.idle()
})
