import assert from 'node:assert/strict'
import { test, type TestContext } from 'node:test'
import type { Spec } from '../../../src/model/spec/schema.js'
import type { WatchMessageSchema } from '../../../src/routes/schema/watch.js'
import { streamChangeLines } from '../../../src/routes/watch/changes.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { testApp } from './fake-backend.js'

type Line = Spec<typeof WatchMessageSchema>

interface Client {
  /** Returns the next line, advancing the simulated clock by a few seconds. */
  readonly next: () => Promise<Line | undefined>
}

async function setUp(t: TestContext) {
  const env = new SimulatedEnv()
  const tested = testApp(env)
  t.after(() => tested.app.close())
  await tested.app.ready()
  const { control, swarm } = tested
  const watch = async (since?: number, isCurrent = () => true): Promise<Client> => {
    const manager = await swarm.manager()
    const lines = streamChangeLines(env, manager, { since, signal: new AbortController().signal, isCurrent })
    const next = async () => {
      const line = lines.next()
      for (let turn = 0; turn < 10; turn++) await Promise.resolve().then(() => env.advance(1000))
      const { value, done } = await line
      return done === true ? undefined : (JSON.parse(value) as Line)
    }
    return { next }
  }
  const createConfig = (Name: string) => control.createConfig({ spec: { Name, Data: 'aGk=' } })
  const list = async (path: string) => (await tested.app.inject(path)).json<unknown[]>()
  return { ...tested, watch, createConfig, list }
}

/** Summarises a line's changes as `+config web` (created or updated) or `-config ID` (removed). */
const summary = (line: Line | undefined) =>
  line?.changes.map(({ kind, id, config }) =>
    config === undefined ? `-${kind} ${id}` : `+${kind} ${config.Spec.Name}`,
  )

test('a new client is told to list everything, and then gets each change as the lists show it', async (t) => {
  const { watch, createConfig, control, list } = await setUp(t)
  await createConfig('before')
  const client = await watch()
  assert.deepEqual(await client.next(), { version: 1, listAgain: true, changes: [] })
  await control.createSecret({ spec: { Name: 'password', Data: 'aGk=' } })
  const line = await client.next()
  assert.deepEqual([line?.version, line?.listAgain], [2, false])
  assert.deepEqual(
    line?.changes.map(({ secret }) => secret),
    await list('/secrets'),
  )
  assert.doesNotMatch(JSON.stringify(line), /aGk=/)
})

test('a client that reconnects gets the latest state of changed objects, and the removals', async (t) => {
  const { watch, createConfig, control } = await setUp(t)
  const { id } = await createConfig('gone')
  await createConfig('stays')
  await control.removeConfig({ id })
  await createConfig('new')
  const client = await watch(1)
  assert.deepEqual(await client.next(), { version: 1, listAgain: false, changes: [] })
  const line = await client.next()
  assert.deepEqual(summary(line), ['+config stays', `-config ${id}`, '+config new'])
  assert.equal(line?.version, 4)
  const later = await watch(4)
  await later.next()
  assert.deepEqual(await later.next(), { version: 4, listAgain: false, changes: [] })
})

test('changes that a client has missed come before new ones', async (t) => {
  const { watch, createConfig } = await setUp(t)
  await createConfig('one')
  await createConfig('two')
  const client = await watch(1)
  await client.next()
  await createConfig('three')
  assert.deepEqual(summary(await client.next()), ['+config two', '+config three'])
})

test('a client with an unknown version must list everything again', async (t) => {
  const { watch, createConfig } = await setUp(t)
  await createConfig('one')
  assert.equal((await (await watch(17)).next())?.listAgain, true)
})

test("the stream ends when this node's manager restarts or stops", async (t) => {
  const { watch } = await setUp(t)
  const client = await watch(0, () => false)
  await client.next()
  assert.equal(await client.next(), undefined)
})

test('a malformed version is rejected', async (t) => {
  const { app } = await setUp(t)
  const response = await app.inject('/skep/v1/watch?since=last')
  assert.equal(response.statusCode, 400)
  assert.match(response.body, /the parameter since must be a whole number/)
})
