// One session with the client that openapi-typescript generates.
import assert from 'node:assert/strict'
import { setTimeout as sleep } from 'node:timers/promises'
import createClient from 'openapi-fetch'
import type { paths } from './skep.js'
import { watch } from './watch.js'

const skep = createClient<paths>({ baseUrl: process.env.SKEP_URL })

/** Returns the response's data, or throws the daemon's error message. */
function dataOf<T>({ data, error }: { data?: T; error?: { message: string } }): T {
  if (error !== undefined) throw new Error(error.message)
  return data as T
}

dataOf(await skep.POST('/swarm/init', { body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' } }))

const secret = dataOf(
  await skep.POST('/secrets/create', { body: { Name: 'password', Data: btoa('hunter2') } }),
)
const network = dataOf(await skep.POST('/networks/create', { body: { Name: 'backend', Driver: 'overlay' } }))
const service = dataOf(
  await skep.POST('/services/create', {
    body: {
      Name: 'web',
      TaskTemplate: {
        ContainerSpec: {
          Image: 'busybox',
          Labels: { 'skep.sim.log': 'hello@50ms' },
          Secrets: [
            {
              SecretID: secret.ID,
              SecretName: 'password',
              File: { Name: 'password', UID: '0', GID: '0', Mode: 0o444 },
            },
          ],
        },
        Networks: [{ Target: network.Id }],
      },
    },
  }),
)
const path = { id: service.ID }

const { Spec: spec, Version: version } = dataOf(await skep.GET('/services/{id}', { params: { path } }))
const update = {
  params: { path, query: { version: version.Index } },
  body: { ...spec, Mode: { Replicated: { Replicas: 3 } } },
}
dataOf(await skep.POST('/services/{id}/update', update))
const stale = await skep.POST('/services/{id}/update', update)
assert.match(stale.error?.message ?? '', /update out of sequence/)

const filters = JSON.stringify({ service: ['web'], 'desired-state': ['running'] })
for (;;) {
  const tasks = dataOf(await skep.GET('/tasks', { params: { query: { filters } } }))
  if (tasks.filter((task) => task.Status.State === 'running').length === 3) break
  await sleep(100)
}

for (;;) {
  const query = { stdout: true, tail: '1' }
  const logs = dataOf(await skep.GET('/services/{id}/logs', { params: { path, query }, parseAs: 'text' }))
  if (logs.includes('hello')) break
  await sleep(100)
}

dataOf(await skep.DELETE('/services/{id}', { params: { path } }))
dataOf(await skep.DELETE('/secrets/{id}', { params: { path: { id: secret.ID } } }))
assert.deepEqual(dataOf(await skep.GET('/services')), [])

const web = { image: 'busybox', command: ['sleep', '1d'], deploy: { replicas: 2 } }
const params = { path: { id: 'shop' }, query: { wait: true } }
const deployment = dataOf(await skep.POST('/skep/v1/stacks/{id}', { params, body: { services: { web } } }))
assert.deepEqual([deployment.status, deployment.services?.[0]?.running], ['converged', 2])

const messages = watch(skep)
await messages.next()
const bad = { services: { web: { ...web, labels: { 'skep.sim.exit': '7@100ms' } } } }
const failed = dataOf(await skep.POST('/skep/v1/stacks/{id}', { params, body: bad }))
assert.deepEqual([failed.status, failed.cause?.kind, failed.cause?.exitCode], ['failed', 'crashed', 7])

const back = { path: params.path, query: { from: failed.deploymentId, to: failed.rollbackTo ?? '' } }
const rollback = dataOf(await skep.POST('/skep/v1/stacks/{id}/rollback', { params: back }))
const late = await skep.POST('/skep/v1/stacks/{id}/rollback', { params: back })
assert.deepEqual([late.response.status, late.error?.details?.reason], [409, 'outdated'])
const statuses = new Map<string, string>()
for await (const { changes } of messages) {
  for (const change of changes)
    if (change.deployment?.endedAt) statuses.set(change.id, change.deployment.status)
  if (statuses.has(rollback.deploymentId)) break
}
assert.deepEqual(
  [statuses.get(failed.deploymentId), statuses.get(rollback.deploymentId)],
  ['failed', 'converged'],
)
