import assert from 'node:assert/strict'
import { once } from 'node:events'
import { test } from 'node:test'
import type { InjectOptions } from 'fastify'
import { connectionPair } from '../../../src/env/connection-pair.js'
import {
  ConfigSpecSchema,
  NetworkSpecSchema,
  SecretSpecSchema,
  ServiceSpecSchema,
} from '../../../src/model/spec/index.js'
import { bodyBoundOf, requestBounds } from '../../../src/routes/access/request-bounds.js'
import { harmlessExecOptions } from '../../../src/routes/remote/exec-options.js'
import { engineOperations } from '../../../src/routes/schema/engine/index.js'
import { runFor } from '../../lib/fakes/run-for.js'
import { settle } from '../../lib/fakes/simulated-env.js'
import { shopService } from '../../lib/attacks/ways-out.js'
import { addOwnTask, root, userApp } from '../routes/user-app.js'
import { allFeatures } from '../../lib/features.js'
import { operationsByRole, servedRoutes } from '../../lib/api/served-routes.js'
import type { Operation, RouteDefinition } from '../../../src/routes/schema/operation.js'
import { isOwnPath } from '../../../src/routes/schema/route-name.js'
import { relayedRoutes } from '../../../src/routes/schema/engine/routes.js'

interface Schema {
  readonly type?: string
  readonly properties?: Readonly<Record<string, Schema>>
  readonly items?: Schema
}

/** Returns the definition of a route, with its schemas if it has any. */
function definitionOf(name: string): RouteDefinition & Partial<Operation> {
  const served = servedRoutes.get(name) ?? assert.fail('no such route')
  return Object.values(engineOperations).find(({ route }) => route === served.route) ?? served
}

const operations = [...operationsByRole.discover, ...operationsByRole.view, ...operationsByRole.deploy]
const namesIn = (schema: unknown) => Object.keys((schema as Schema | undefined)?.properties ?? {})
/** `manager/access/bounds.test.ts` walks these. */
const specs = [ServiceSpecSchema, NetworkSpecSchema, SecretSpecSchema, ConfigSpecSchema].map(namesIn)
const isSpec = (schema: Schema) =>
  schema.properties !== undefined &&
  specs.some((names) => namesIn(schema).every((name) => names.includes(name)))

/** Returns the paths of all texts and lists in a body, outside its specs. */
function membersOf(schema: Schema, path: readonly string[] = []): readonly string[] {
  if (isSpec(schema) || schema.type === 'boolean' || 'enum' in schema) return []
  if (schema.properties === undefined)
    return [path.join('.'), ...(schema.items === undefined ? [] : membersOf(schema.items, [...path, '*']))]
  return Object.entries(schema.properties).flatMap(([name, member]) => membersOf(member, [...path, name]))
}

const tooLarge = /is too large: the limit/
const execId = 'e'.repeat(64)

for (const operation of operations) {
  test(`${operation}: all that a user can send has a bound`, async (t) => {
    const { app, env, store, open } = await userApp(t, 'deploy', allFeatures)
    await addOwnTask(store, 'node')
    const [method = '', route = ''] = operation.split(' ')
    const urlWith = (id: string) => route.replace(/:\w+|\*/, id)
    const url = urlWith(
      route.startsWith('/containers') ? 'shop_web.1.own' : route.includes('exec') ? execId : 'shop',
    )
    if (method === 'WS') {
      const { head } = await open(
        `GET ${url}?a=${'a'.repeat(requestBounds.other + 1)}`,
        'Connection: Upgrade',
        'Upgrade: websocket',
      )
      return assert.match(head, /^HTTP\/1.1 40[03]/)
    }
    const definition = definitionOf(operation)
    // The test's app has no dashboard.
    if (route.startsWith('/ui')) return assert.equal(definition.bounds, undefined)

    const { query = {}, headers = {}, body } = definition
    const isRefused = async (options: InjectOptions) => {
      await runFor(env, 1000)
      const response = await app.inject({ method: method as 'GET', url, payloadAsStream: true, ...options })
      if (![400, 413].includes(response.statusCode)) return response.raw.res.emit('close') && false
      return method === 'HEAD' || tooLarge.test((await response.stream().toArray()).join(''))
    }
    const assertBound = async (
      what: string,
      bound: number | undefined,
      optionsWith: (size: number) => InjectOptions,
    ) => {
      assert.ok(bound !== undefined, `state the bound of ${what} in src/routes/access/request-bounds.ts`)
      assert.deepEqual(
        [await isRefused(optionsWith(bound)), await isRefused(optionsWith(bound + 1))],
        [false, true],
        what,
      )
    }
    const text = (length: number) => 'a'.repeat(length)
    const boundIn = (bounds: object, name: string) =>
      new Map<string, number>(Object.entries(bounds)).get(name)

    if (route !== url)
      await assertBound('the path', requestBounds.path, (size) => ({
        url: urlWith(text(size - urlWith('').length)),
      }))
    await assertBound('other parameters', requestBounds.other, (size) => ({ query: { other: text(size) } }))
    await assertBound('other headers', requestBounds.other, (size) => ({ headers: { other: text(size) } }))
    for (const name of Object.keys(query)) {
      await assertBound(name, boundIn(requestBounds.query, name), (size) => ({
        query: { [name]: text(size) },
      }))
      const most = boundIn(requestBounds.numbers, name)
      if (most !== undefined) await assertBound(name, most, (size) => ({ query: { [name]: String(size) } }))
    }
    for (const name of Object.keys(headers).map((one) => one.toLowerCase()))
      await assertBound(name, boundIn(requestBounds.headers, name), (size) => ({
        headers: { [name]: text(size) },
      }))
    if (Object.keys(query).includes('filters')) {
      const filtering = (filters: object) => ({ query: { filters: JSON.stringify(filters) } })
      const many = (size: number) => Array.from({ length: size }, (_, at) => String(at))
      const { values, length } = requestBounds.filters
      await assertBound('filter values', values, (size) => filtering({ label: many(size) }))
      await assertBound('filter keys', values, (size) =>
        filtering(Object.fromEntries(many(size).map((key) => [key, []]))),
      )
      await assertBound('a filter', length, (size) => filtering({ label: [text(size)] }))
    }

    if (body !== undefined) assert.ok(definition.bounds, 'state the bound of the body')
    // These refuse an exec that the user has not created before they read the body. `user-shares.test.ts` creates one.
    if (method === 'GET' || method === 'HEAD' || route.startsWith('/exec/')) return
    const { bytes, values, members = {} } = bodyBoundOf(definition)
    const sending = (payload: string) => ({ payload, headers: { 'content-type': 'application/json' } })
    await assertBound('bytes', bytes, (size) => sending('{}'.padEnd(size)))
    await assertBound('JSON values', values, (size) => sending(JSON.stringify(Array(size).fill(0))))
    // A Compose model never enters skepd. `e2e/deploy/compose-model` tests the bounds of its specs.
    const declared = body === undefined || definition.isBodyRaw ? [] : membersOf(body)
    const required = declared.includes('services') ? { services: [] } : {}
    for (const path of new Set([...declared, ...Object.keys(members)])) {
      const hasObjects = /^[a-z]\w*$/.test(path)
      const isList = path === 'ConsoleSize' || `${path}.*` in members || hasObjects
      const valueOf = (size: number) => (isList ? Array(size).fill(hasObjects ? {} : '') : text(size))
      const nest = (inner: unknown, key: string) =>
        key === '*' ? [inner] : { [isOwnPath(route) ? key : key.toUpperCase()]: inner }
      await assertBound(path, members[path], (size) =>
        sending(
          JSON.stringify(Object.assign({}, required, path.split('.').reduceRight(nest, valueOf(size)))),
        ),
      )
    }
  })
}

test('each option of an exec that a deployer may set is a flag, or has a bound', () => {
  const bounded = Object.keys(relayedRoutes.exec.bounds.members).map((name) => name.toLowerCase())
  const unbounded = [...harmlessExecOptions].filter((name) => !bounded.includes(name))
  assert.deepEqual(unbounded, ['attachstderr', 'attachstdin', 'attachstdout', 'detach', 'tty'])
})

test('the services of a deployment have bounds together', async (t) => {
  const { post } = await userApp(t, 'deploy', allFeatures)
  const plan = async (count: number, value: string) => {
    const services = Array.from({ length: count }, (_, at) =>
      shopService(`shop_${at}`, { container: { Env: [`A=${value}`] } }),
    )
    return (await post('/skep/v1/stacks/shop/specs/plan', { services })).body
  }
  const placeholders = '{{.Task.ID}}'.repeat(requestBounds.services.placeholders / 20)
  for (const value of [placeholders, 'a'.repeat(requestBounds.services.length / 20.5)]) {
    assert.doesNotMatch(await plan(20, value), tooLarge)
    assert.match(await plan(21, value), tooLarge)
  }
})

test('an administrator has none of these bounds', async (t) => {
  const { app, callers } = await userApp(t, 'deploy', allFeatures)
  callers.caller = root
  const label = Array.from({ length: requestBounds.filters.values + 1 }, (_, at) => String(at))
  assert.equal(
    (await app.inject({ url: '/services', query: { filters: JSON.stringify({ label }) } })).statusCode,
    200,
  )
})

for (const line of ['POST /services/create', 'GET /services', 'POST /swarm/update']) {
  test(`${line}: a body that trickles in loses its connection`, async (t) => {
    const { app, env } = await userApp(t, 'deploy', allFeatures)
    await app.ready()
    const [near, far] = connectionPair()
    app.server.emit('connection', far)
    const closed = once(far, 'close')
    near
      .resume()
      .write(`${line} HTTP/1.1\r\nHost: a\r\nContent-Type: application/json\r\nContent-Length: 50\r\n\r\n`)
    for (let part = 0; part < 4; part++) {
      await settle()
      assert.ok(!far.destroyed)
      near.write(' ')
      await runFor(env, requestBounds.bodyMs / 4)
    }
    await runFor(env, 1000)
    assert.ok(far.destroyed)
    await closed
  })
}
