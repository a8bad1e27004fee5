import assert from 'node:assert/strict'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { withSystemIo } from '../../../../src/env/system-io.js'
import { registerImageRoutes } from '../../../../src/features/images/routes.js'
import { NodeImages } from '../../../../src/features/images/worker/node-images.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'
import { FakeEngine } from '../../routes/fake-backend.js'
import { userApp } from '../../routes/user-app.js'

test('an upload to another stack has a record', async (t) => {
  const { app, records } = await userApp(t, 'deploy', { routes: [registerImageRoutes] })
  const headers = { 'content-type': 'application/x-tar' }
  const url = '/skep/v1/stacks/zebra/images'
  assert.equal((await app.inject({ method: 'POST', url, headers, payload: 'x' })).statusCode, 403)
  assert.deepEqual(
    records().map(({ action }) => action),
    ['upload image zebra'],
  )
})

test("a deployer's upload has the limit on an image's size", async (t) => {
  const images = new NodeImages(withSystemIo(new SimulatedEnv(1)), new FakeEngine(), '', () => assert.fail())
  const receive = t.mock.method(images, 'receive', text)
  const workerParts = [{ calls: () => [], shared: images }]
  const { app } = await userApp(t, 'deploy', { routes: [registerImageRoutes], workerParts })
  const headers = { 'content-type': 'application/x-tar' }
  await app.inject({ method: 'POST', url: '/skep/v1/stacks/shop/images', headers, payload: 'x' })
  assert.equal(receive.mock.calls[0]?.arguments.at(1), true)
})
