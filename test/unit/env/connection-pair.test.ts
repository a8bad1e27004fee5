import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connectionPair } from '../../../src/env/connection-pair.js'
import { settle } from '../../lib/fakes/simulated-env.js'

const large = 'a'.repeat(1_000_000)

test('each direction ends on its own', async () => {
  const [near, far] = connectionPair()
  far.once('end', () => far.end('response')).resume()
  near.write('')
  assert.equal(await text(near.end('request')), 'response')
})

test('a writer waits for the reader', async () => {
  const [near, far] = connectionPair()
  near.write(large)
  near.write(large)
  await settle()
  assert.equal(far.readableLength, large.length)
  near.end()
  assert.equal((await text(far)).length, 2 * large.length)
})

for (const error of [undefined, new Error('broken')]) {
  const how = error === undefined ? 'without an error' : 'with an error'

  test(`an end that is destroyed ${how} after it has sent everything leaves its data readable`, async () => {
    const [near, far] = connectionPair()
    const waiting = new Promise((resolve) => near.write(large, resolve))
    far.end('all')
    await settle()
    far.destroy(error)
    assert.ifError(await waiting)
    assert.ifError(await new Promise((resolve) => near.write('late', resolve)))
    assert.equal(await text(near), 'all')
  })

  test(`an end that is destroyed ${how} before its end fails the other`, async () => {
    const [near, far] = connectionPair(() => new Error('cut off'))
    const read = text(near)
    far.write('half')
    await settle()
    far.destroy(error)
    await assert.rejects(read, { message: 'cut off' })
  })
}

test('an end that is destroyed while its last writes wait fails the other', async () => {
  const [near, far] = connectionPair(() => new Error('cut off'))
  far.write(large)
  far.end('tail').destroy()
  await assert.rejects(text(near), { message: 'cut off' })
})

test('without an error for that, a cut only ends the input of the other end', async () => {
  const [near, far] = connectionPair()
  far.write('half')
  far.destroy(new Error('broken'))
  assert.equal(await text(near), 'half')
})
