import assert from 'node:assert/strict'
import { test } from 'node:test'
import { noVerdict, type Rule } from '../../../src/manager/deployer-rules/rule.js'
import { fileRule, networkRule, serviceRule } from '../../../src/manager/deployer-rules/spec-rules.js'
import { listLabelNames } from '../../../src/model/labels/index.js'
import { checkServiceOrNetworkName } from '../../../src/model/validation/names.js'
import { NetworkSpecSchema, SecretSpecSchema, ServiceSpecSchema } from '../../../src/model/spec/index.js'
import { emptyTables } from '../../../src/store/schema.js'
import { operationsByRole } from '../../lib/api/served-routes.js'
import { root, userApp } from '../routes/user-app.js'

interface Schema {
  readonly type?: string
  readonly properties?: Readonly<Record<string, object>>
  readonly items?: object
}

const scope = { view: emptyTables(), stack: 'shop', declared: new Set(['network ']) }

function lacksVerdict<T>(rule: Rule<T>, spec: unknown): boolean {
  return rule(spec as T, scope)?.reason === noVerdict(undefined, scope)?.reason
}

/** Returns a value for each field of a schema, in which only that field is set. */
function samplesOf({ type, properties, items }: Schema): readonly unknown[] {
  if (items !== undefined) return samplesOf(items).map((sample) => [sample])
  if (properties === undefined) return [{ string: 'x', boolean: true, object: { x: 'x' } }[type ?? ''] ?? 1]
  return Object.entries(properties).flatMap(([name, field]) =>
    // A mount without a type is refused before its other fields are looked at.
    samplesOf(field).map((sample) => ({
      ...('TmpfsOptions' in properties && { Type: 'tmpfs' }),
      [name]: sample,
    })),
  )
}

test('a route without a definition is only for administrators', async (t) => {
  const { app, callers } = await userApp(t, 'deploy')
  app.get('/forgotten', () => 'secret')
  assert.equal((await app.inject('/forgotten')).statusCode, 403)
  callers.caller = root
  assert.equal((await app.inject('/forgotten')).body, 'secret')
})

test('viewers and tasks can call only routes that read', () => {
  const { discover, view } = operationsByRole
  assert.deepEqual(
    [...discover, ...view].filter((name) => !/^(GET|HEAD) /.test(name)),
    ['WS /skep/v1/watch'],
  )
  assert.deepEqual(discover.toSorted(), [
    'GET /_ping',
    'GET /networks',
    'GET /nodes',
    'GET /nodes/:id',
    'GET /services',
    'GET /tasks',
    'GET /version',
    'HEAD /_ping',
  ])
})

test('every field of a spec and every label has a verdict', () => {
  const labelled = [...listLabelNames('service'), ...listLabelNames('container')].map((name) => ({
    Labels: { [name]: 'x' },
  }))
  const services = [...samplesOf(ServiceSpecSchema), ...labelled]
  assert.ok(services.length > 150)
  assert.deepEqual(
    services.filter((spec) => lacksVerdict(serviceRule, spec)),
    [],
  )
  assert.deepEqual(
    samplesOf(NetworkSpecSchema).filter((spec) => lacksVerdict(networkRule, spec)),
    [],
  )
  assert.deepEqual(
    samplesOf(SecretSpecSchema).filter((spec) => lacksVerdict(fileRule, spec)),
    [],
  )
})

test('a field or label without a verdict is refused', () => {
  assert.ok(lacksVerdict(serviceRule, { TaskTemplate: { ContainerSpec: { Invented: true } } }))
  assert.ok(lacksVerdict(serviceRule, { Labels: { 'skep.invented': 'x' } }))
})

test('a long invalid name does not stall the manager', () => {
  assert.throws(() => checkServiceOrNetworkName(`${'a'.repeat(100)}!`), /must be valid as a DNS name/)
})
