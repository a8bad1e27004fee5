import assert from 'node:assert/strict'
import { test } from 'node:test'
import { registerProbeRoute } from '../../../../src/features/https/routes.js'
import { stackLabel } from '../../../../src/model/stacks/stack.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { probeCall } from '../../../../src/features/https/calls.js'
import { handle } from '../../../../src/wire/rpc/index.js'
import { aNode, aService, aTask, newObject } from '../../../lib/fakes/builders.js'
import { calleeServing, unreachableCallee } from '../../../lib/fakes/calls.js'
import { userApp } from '../../routes/user-app.js'

test("a deployer tries its own site through another stack's proxies", async (t) => {
  const { app, store, swarm } = await userApp(t, 'deploy', { routes: [registerProbeRoute] })
  const status = { state: TaskState.Running, timestampMs: 0, message: '' }
  const ofSite = {
    serviceId: 'shop_site',
    serviceAnnotations: { name: 'shop_site', labels: { [stackLabel]: 'shop' } },
  }
  await store.update((tx) => {
    const addService = (id: string, Labels: Record<string, string>) =>
      tx.create('services', newObject(aService({ id, spec: { Name: id, Labels } })))
    addService('shop_site', { [stackLabel]: 'shop', 'skep.http': 'a.test/api:80' })
    addService('other', { 'skep.http': 'b.test:80' })
    addService('proxy', { 'skep.http.proxy': 'true' })
    for (const id of ['a', 'b']) {
      tx.create('nodes', newObject(aNode({ id, description: { Hostname: id } })))
      tx.create('tasks', newObject(aTask({ id, serviceId: 'proxy', nodeId: id, status })))
    }
    tx.create('tasks', newObject(aTask({ id: 'new', ...ofSite, status })))
    tx.create('tasks', newObject(aTask({ id: 'old', ...ofSite, status, desiredState: TaskState.Shutdown })))
  })
  const probe = async (replies: Readonly<Record<string, { fault?: string }>>) => {
    swarm.getCallee = (nodeId) => {
      const reply = replies[nodeId]
      if (reply === undefined) return unreachableCallee(nodeId, 'it has no session')
      const handler = handle(probeCall, (request) => {
        assert.deepEqual(request, { host: 'a.test', path: '/api', taskIds: ['new'] })
        return reply
      })
      return calleeServing(nodeId, [handler])
    }
    return (await app.inject('/skep/v1/services/shop_site/probe?url=https://a.test/api')).json<{
      reason?: string
    }>()
  }
  assert.deepEqual(await probe({ a: {} }), { reached: true })
  assert.deepEqual(await probe({ a: {}, b: { fault: 'answers with 502' } }), {
    reached: false,
    reason: 'the proxy on b answers with 502',
  })
  assert.match((await probe({})).reason ?? '', /^cannot ask the proxy on [ab]: .*it has no session/)
  for (const service of ['shop_site', 'other'])
    assert.equal((await app.inject(`/skep/v1/services/${service}/probe?url=https://b.test`)).statusCode, 404)
})
