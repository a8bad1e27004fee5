import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { connectionPair } from '../../../../src/env/connection-pair.js'
import { withSystemIo } from '../../../../src/env/system-io.js'
import { imageRoutes } from '../../../../src/features/images/routes.js'
import { NodeImages } from '../../../../src/features/images/worker/node-images.js'
import { eventually } from '../../../lib/eventually.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'
import { userApp } from '../../routes/user-app.js'

test('an upload to another stack has a record', async (t) => {
  const { app, records } = await userApp(t, 'deploy', { routes: [imageRoutes] })
  const headers = { 'content-type': 'application/x-tar' }
  const url = '/skep/v1/stacks/zebra/images'
  assert.equal((await app.inject({ method: 'POST', url, headers, payload: 'x' })).statusCode, 403)
  assert.deepEqual(
    records().map(({ action }) => action),
    ['upload image zebra'],
  )
})

test("a deployer's upload counts against its stack, and is cut off after an hour", async (t) => {
  const images = new NodeImages(withSystemIo(new SimulatedEnv(1)), new FakeEngine(), '', () => assert.fail())
  const receive = t.mock.method(images, 'receive', text)
  const workerParts = [{ calls: () => [], shared: images }]
  const { app, env } = await userApp(t, 'deploy', { routes: [imageRoutes], workerParts })
  await app.ready()
  const [near, far] = connectionPair()
  app.server.emit('connection', far)
  const headers = ['Host: a', 'Content-Type: application/x-tar', 'Content-Length: 2']
  near.write(['POST /skep/v1/stacks/shop/images HTTP/1.1', ...headers, '', 'x'].join('\r\n'))
  const call = await eventually('the upload', () => receive.mock.calls[0])
  assert.equal(call.arguments.at(1), 'shop')
  env.advance(59 * 60_000)
  assert.equal(far.destroyed, false)
  env.advance(60_000)
  assert.equal(far.destroyed, true)
})
