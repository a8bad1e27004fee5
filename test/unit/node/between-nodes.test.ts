import assert from 'node:assert/strict'
import { test } from 'node:test'
import { SwarmError } from '../../../src/model/errors.js'
import { formatHostPort } from '../../../src/node/addresses.js'
import { decodeError, decodeOrigin, encodeError } from '../../../src/node/cluster-port/cluster-calls.js'
import { lookUpNames } from '../../../src/node/host-names.js'
import { SimulatedEnv } from '../../lib/simulated-env.js'

test('an error keeps its code between nodes, and an unexpected one reveals nothing', () => {
  const passed = (error: unknown) => {
    const { code, message } = decodeError(encodeError(error))
    return `${code}: ${message}`
  }
  assert.equal(passed(new SwarmError('NotFound', 'no such task')), 'NotFound: no such task')
  assert.match(passed(new Error('secret')), /^Internal: the manager could not do this/)
  assert.deepEqual([decodeError({ code: 'Newer' }).code, decodeError(7).code], ['Unknown', 'Internal'])
})

test('a malformed origin of a forwarded call is refused', () => {
  for (const text of ['{', '{}', '{"remoteAddress":"a","identity":{}}'])
    assert.throws(() => decodeOrigin(text), { code: 'InvalidArgument' })
})

test('an IPv6 address gets brackets before its port', () => {
  assert.deepEqual(
    ['::1', '10.0.0.1', 'name'].map((host) => formatHostPort({ host, port: 1 })),
    ['[::1]:1', '10.0.0.1:1', 'name:1'],
  )
})

test('names that DNS does not resolve within three seconds are left out', async (t) => {
  const env = new SimulatedEnv()
  t.mock.method(env.network, 'lookUp', (name: string) => {
    if (name === 'slow.example') return new Promise(() => undefined)
    return name === 'missing.example' ? Promise.reject(new Error('not found')) : Promise.resolve('10.0.0.5')
  })
  const names = lookUpNames(env, ['known.example:1', 'slow.example', 'missing.example', '10.0.0.1', ''])
  await env.advanceAsync(3000)
  assert.deepEqual([...(await names)], [['known.example', '10.0.0.5']])
})
