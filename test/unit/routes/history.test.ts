import assert from 'node:assert/strict'
import { test } from 'node:test'
import { formatHistory } from '../../../src/cli/change-text.js'
import type { History } from '../../../src/routes/schema/types.js'
import { listSpecChanges } from '../../../src/routes/services/named-changes.js'
import { testApp, type TestApp } from './fake-backend.js'

function spec(tag: string, env: readonly string[] = []): object {
  const ContainerSpec = { Image: `app:${tag}`, Env: env }
  return { Name: 'web', Mode: { Replicated: { Replicas: 2 } }, TaskTemplate: { ContainerSpec } }
}

async function post({ app }: TestApp, url: string, body: object): Promise<number> {
  const headers = { 'content-type': 'application/json' }
  const response = await app.inject({ method: 'POST', url, headers, payload: JSON.stringify(body) })
  return response.statusCode
}

/** Creates a service and updates it twice. */
async function updatedService() {
  const context = testApp()
  assert.equal(await post(context, '/services/create', spec('1', ['TOKEN=old', 'A=1'])), 201)
  for (const body of [spec('2', ['TOKEN=new', 'A=1']), { ...spec('2'), Labels: { 'a.b': 'c' } }]) {
    const [service] = context.store.view.services.list()
    const path = `/services/web/update?version=${service?.version ?? 0}`
    assert.equal(await post(context, path, body), 200)
  }
  return context
}

async function historyOf({ app }: TestApp): Promise<History> {
  const response = await app.inject('/skep/v1/services/web/history')
  assert.equal(response.statusCode, 200, response.body)
  return response.json<History>()
}

test('the history lists the newest spec first, each with its changes from the previous one', async () => {
  const context = await updatedService()
  const { serviceName, revisions } = await historyOf(context)
  assert.equal(serviceName, 'web')
  assert.deepEqual(
    revisions.map(({ revision, current, cause }) => [revision, current, cause]),
    [
      [3, true, 'update'],
      [2, false, 'update'],
      [1, false, 'create'],
    ],
  )
  assert.deepEqual(revisions[1]?.changes, [
    { path: 'TaskTemplate.ContainerSpec.Env[TOKEN]', before: '(hidden)', after: '(hidden)' },
    { path: 'TaskTemplate.ContainerSpec.Image', before: 'app:1', after: 'app:2' },
  ])
  assert.equal(revisions[2]?.changes, null)
  assert.match(revisions[0]?.setAt ?? '', /^\d{4}-\d\d-\d\dT.*Z$/)
  await context.app.close()
})

test('a rollback selects a revision by its number', async () => {
  const context = await updatedService()
  const rollback = async (query: string) => {
    const response = await context.app.inject({
      method: 'POST',
      url: `/skep/v1/services/web/rollback${query}`,
    })
    return [response.statusCode, response.json<{ readonly message?: string }>().message]
  }
  assert.deepEqual(await rollback(''), [400, 'the parameter revision is required'])
  assert.deepEqual((await rollback('?revision=7'))[0], 404)
  assert.equal((await rollback('?revision=1&from=1'))[0], 409)
  assert.deepEqual(await rollback('?revision=1'), [200, undefined])
  const [service] = context.store.view.services.list()
  assert.equal(service?.spec.TaskTemplate?.ContainerSpec?.Image, 'app:1')
  assert.equal((await historyOf(context)).revisions[0]?.cause, 'rollback')
  await context.app.close()
})

test('differences name the field, and hide the values of environment variables', () => {
  const before = {
    Labels: { 'a.b': 'x' },
    TaskTemplate: { ContainerSpec: { Args: ['a'], Env: ['P=secret'] } },
  }
  const after = {
    Labels: {},
    TaskTemplate: { ContainerSpec: { Args: ['a', 'b'], Env: ['Q=secret'] }, ForceUpdate: 1 },
  }
  assert.deepEqual(listSpecChanges(before, before), [])
  assert.deepEqual(listSpecChanges(before, after), [
    { path: 'Labels[a.b]', before: 'x' },
    { path: 'TaskTemplate.ContainerSpec.Args', before: ['a'], after: ['a', 'b'] },
    { path: 'TaskTemplate.ContainerSpec.Env[P]', before: '(hidden)' },
    { path: 'TaskTemplate.ContainerSpec.Env[Q]', after: '(hidden)' },
    { path: 'TaskTemplate.ForceUpdate', after: 1 },
  ])
})

test('the text of the history has one line for each change', () => {
  const changes = [
    { path: 'TaskTemplate.ContainerSpec.Image', before: 'a', after: 'b' },
    { path: 'Labels[x]', after: 'y' },
    { path: 'TaskTemplate.ContainerSpec.Args', before: ['a'] },
  ]
  const text = formatHistory(
    {
      revisions: [
        { revision: 2, current: true, setAt: '2026-01-01T00:00:01Z', cause: 'update', changes, spec: {} },
        {
          revision: 1,
          current: false,
          setAt: '2026-01-01T00:00:00Z',
          cause: 'create',
          changes: null,
          spec: {},
        },
      ],
    },
    Date.parse('2026-01-01T00:05:30Z'),
  )
  assert.deepEqual(text.split('\n'), [
    'REVISION   SINCE           CAUSE    CHANGES',
    '2 (now)    5 minutes ago   update   image: a -> b',
    '                                    deploy.labels[x]: + y',
    '                                    command: - a',
    '1          5 minutes ago   create',
  ])
})
