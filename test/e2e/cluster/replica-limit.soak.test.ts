// A manager with a small heap survives what the limits let through.
import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import { limits } from '../../../src/model/limits.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { Skepd } from '../../lib/cluster/skepd.js'
import { eventually } from '../../lib/eventually.js'

async function startSmallManager(t: TestContext) {
  const skepd = await Skepd.start({ env: { NODE_OPTIONS: '--max-old-space-size=256' } })
  t.after(() => skepd.stop())
  const init = { ListenAddr: '127.0.0.1:23770', AdvertiseAddr: '127.0.0.1' }
  assert.equal((await skepd.request('POST', '/swarm/init', { body: init })).status, 200)
  const create = (Name: string, Replicas: number, more: ServiceSpec = {}) => {
    const TaskTemplate = { ContainerSpec: { Image: 'nginx' } }
    const body = { Name, Mode: { Replicated: { Replicas } }, TaskTemplate, ...more }
    return skepd.request('POST', '/services/create', { body })
  }
  const waitForStatus = (text: string) =>
    eventually(text, async () => (await skepd.request('GET', '/skep/v1/status')).text.includes(text))
  return { skepd, create, waitForStatus }
}

test('a service at the limit of replicas fills its node, survives a restart, and can be removed', async (t) => {
  const { skepd, create, waitForStatus } = await startSmallManager(t)
  assert.equal((await create('web', limits.replicas.max)).status, 201)
  await waitForStatus(`"running":${limits.nodeTasks.max}`)
  await skepd.restart('SIGKILL')
  await waitForStatus(`"running":${limits.nodeTasks.max}`)
  assert.equal((await skepd.request('DELETE', '/services/web')).status, 200)
  assert.equal((await create('small', 3)).status, 201)
  await waitForStatus('"converged":true')
})

test('tasks share the large labels of their service, also after a restart', async (t) => {
  const { skepd, create, waitForStatus } = await startSmallManager(t)
  const names = Array.from({ length: limits.specPairs.max }, (_, at) => `name-${at}`)
  const large = {
    Labels: Object.fromEntries(names.map((name) => [name, ''])),
    TaskTemplate: { ContainerSpec: { Image: 'nginx' }, Placement: { Constraints: ['node.id==none'] } },
  }
  for (const name of ['a', 'b']) assert.equal((await create(name, 350, large)).status, 201)
  const hasLastTask = async () => {
    const filters = encodeURIComponent(JSON.stringify({ name: ['b.350'] }))
    return (await skepd.request('GET', `/tasks?filters=${filters}`)).text.includes('"Slot":350')
  }
  await eventually('all tasks', hasLastTask)
  await skepd.restart('SIGKILL')
  await waitForStatus('no suitable node')
})
