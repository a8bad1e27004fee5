import assert from 'node:assert/strict'
import { test } from 'node:test'
import { FairSemaphore } from '../../../src/env/fair-semaphore.js'
import { settle } from '../../lib/fakes/simulated-env.js'

const never = new AbortController().signal

test('each user that hoards gets a fifth of what is left', () => {
  const semaphore = new FairSemaphore(36)
  const held = Array.from({ length: 13 }, (_, user) => {
    while (semaphore.tryTake(String(user)) !== undefined);
    return semaphore.heldBy(String(user))
  })
  assert.deepEqual(held, [8, 6, 5, 4, 3, 2, 2, 2, 1, 1, 1, 1, 0])
})

test('users that wait take turns, and one that gives up takes no place', async () => {
  const semaphore = new FairSemaphore(1)
  const order: string[] = []
  const release = await semaphore.take('first', never)
  const leaving = new AbortController()
  const left = semaphore.take('leaver', leaving.signal)
  for (const user of ['a', 'a', 'a', 'b'])
    void semaphore.take(user, never).then((done) => {
      order.push(user)
      done()
    })
  leaving.abort(new Error('gone'))
  await assert.rejects(left, /gone/)
  release()
  await settle()
  assert.deepEqual(order, ['a', 'b', 'a', 'a'])
})
