import assert from 'node:assert/strict'
import { test } from 'node:test'
import { sortDependentsFirst } from '../../../src/cli/lifecycle/order.js'
import { fakeServices } from '../../lib/api/fake-services.js'
import { replyTo } from '../../lib/api/replies.js'

test('a service comes before one that it needs through a third, and a stack comes last', async () => {
  const services = ['db', 'api', 'web'].map((Name) => ({
    Spec: { Name, Labels: { 'com.docker.stack.namespace': 'shop' } },
  }))
  const dependencies = [
    { serviceName: 'api', dependsOn: 'db' },
    { serviceName: 'web', dependsOn: 'api' },
  ]
  const api = fakeServices(services, () =>
    replyTo('GET /skep/v1/stacks/{id}/specs', { deployments: [{ stack: { dependencies } }] }),
  )
  const sorted = await sortDependentsFirst(api, [
    { kind: 'stack', name: 'shop' },
    { kind: 'service', name: 'db' },
    { kind: 'service', name: 'web' },
  ])
  assert.deepEqual(
    sorted.map(({ name }) => name),
    ['web', 'db', 'shop'],
  )
})
