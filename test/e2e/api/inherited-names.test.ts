// Names such as `constructor` and `__proto__` are ordinary keys in Docker, because Go's maps inherit nothing.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { ServiceSpec, TaskSpec } from '../../../src/model/spec/index.js'
import { eventually } from '../../lib/eventually.js'
import { inheritedNames } from '../../lib/fuzz/mutations.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface Inspected {
  readonly ID: string
  readonly Version: { readonly Index: number }
  readonly Spec: ServiceSpec
}

const Labels = Object.fromEntries(inheritedNames.map((name) => [name, 'x']))
const ContainerSpec = { Image: 'app' }

test('the names that objects inherit are ordinary keys', async (t) => {
  const skepd = await Skepd.start()
  t.after(() => skepd.stop())
  const call = async (path: string, body?: object) => {
    const reply = await skepd.request(body ? 'POST' : 'GET', path, { body })
    assert.ok(reply.status < 300, `${path}: ${reply.text}`)
    return reply.text === '' ? undefined : reply.json()
  }
  const create = (Name: string, task: TaskSpec, more: ServiceSpec = {}) =>
    call('/services/create', { Name, TaskTemplate: { ContainerSpec, ...task }, ...more })
  const update = async (path: string, change: object) => {
    const { Version, Spec } = (await call(path)) as Inspected
    await call(`${path}/update?version=${Version.Index}`, { ...Spec, ...change })
  }
  const expect = (service: string, pattern: RegExp) =>
    eventually(`a task of ${service} to match ${pattern}`, async () => {
      const tasks = (await call(`/tasks?filters={"service":["${service}"]}`)) as { Status: object }[]
      return tasks.some(({ Status }) => pattern.test(JSON.stringify(Status)))
    })
  const constraints = (prefix: string, operator: string) =>
    inheritedNames.map((name) => `${prefix}.labels.${name}${operator}x`)
  await call('/swarm/init', { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' })

  await t.test('a node has only the labels that it was given', async () => {
    const Preferences = inheritedNames.map((name) => ({
      Spread: { SpreadDescriptor: `node.labels.${name}` },
    }))
    await create('needs', { Placement: { Constraints: constraints('node', '==') } })
    await create('avoids', {
      Placement: { Constraints: [...constraints('node', '!='), ...constraints('engine', '!=')], Preferences },
    })
    await expect('needs', /constraints not satisfied/)
    await expect('avoids', /running/)
    const [node] = (await call('/nodes')) as Inspected[]
    await update(`/nodes/${node?.ID}`, { Labels })
    await expect('needs', /running/)
    await expect('avoids', /constraints not satisfied/)
  })

  await t.test('a container is replaced when it gains such a label', async () => {
    await create('constructor', {})
    await expect('constructor', /running/)
    await update('/services/constructor', {
      Labels,
      TaskTemplate: { ContainerSpec: { ...ContainerSpec, Labels } },
    })
    await expect('constructor', /shutdown/)
    await expect('constructor', /running/)
    for (const name of inheritedNames)
      for (const list of ['/services', '/containers/json'])
        assert.equal(
          ((await call(`${list}?filters={"label":["${name}"]}`)) as unknown[]).length,
          1,
          `${name} in ${list}`,
        )
  })

  await t.test('the keys survive a restart, and no loop fails', async () => {
    assert.doesNotMatch(skepd.log(), /loop failed/)
    await skepd.restart()
    assert.deepEqual(((await call('/services/constructor')) as Inspected).Spec.Labels, Labels)
    await create('later', {}, { Labels: { 'skep.anti-affinity': 'toString=y' } })
    await expect('later', /running/)
    assert.doesNotMatch(JSON.stringify(await call('/skep/v1/status')), /internal-error/)
  })
})
