import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listNeededImages } from '../../../../src/manager/dispatcher/needed-images.js'
import { imageKey } from '../../../../src/model/images/image-reference.js'
import { keepRevision } from '../../../../src/manager/releases/revisions.js'
import { aService, newObject } from '../../../lib/fakes/builders.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const specOf = (Image: string) => ({ Name: 'web', TaskTemplate: { ContainerSpec: { Image } } })

test('a service needs its image, and the one before it even after it was scaled', async () => {
  const digest = `sha256:${'a'.repeat(64)}`
  const store = instantStore(new SimulatedEnv())
  await store.update((tx) => tx.create('services', newObject(aService({ id: 'web', spec: specOf('app:1') }))))
  for (const image of ['app:2', `app:3@${digest}`, `app:3@${digest}`]) {
    await store.update((tx) => {
      const service = tx.services.get('web') ?? assert.fail()
      keepRevision(tx, service, 'update')
      tx.update('services', 'web', { spec: specOf(image), previousSpec: service.spec })
    })
  }
  const names = ['app:1', 'app:2', `docker.io/library/app@${digest}`, 'other'].map(imageKey)
  assert.deepEqual(listNeededImages(store.view, names), names.slice(1, 3))
})

test('a stack needs the images of its last two deployments, even of a service that it has dropped', async () => {
  const store = instantStore(new SimulatedEnv())
  const names = ['first:1', 'dropped:1', 'last:1'].map(imageKey)
  await store.update((tx) => {
    for (const [number, image] of names.entries()) {
      const content = { networks: [], services: [specOf(image)], dependencies: [] }
      tx.create('deployments', { id: `shop.${number}`, stack: 'shop', number, setAtMs: 0, ...content })
    }
  })
  assert.deepEqual(listNeededImages(store.view, names), names.slice(1))
})
