// Guards what docs/reference/api-conventions.md promises. A release cannot take back a line of these lists.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, test } from 'node:test'
import { allFeatures } from '../../lib/features.js'
import { testApp } from '../routes/fake-backend.js'

/** Each stable operation with its query parameters. `!` marks a required one. */
const stableOperations = [
  'DeploymentInspect GET /deployments/{id} wait timeoutSeconds',
  'DeploymentWatch GET /deployments/{id}/watch timeoutSeconds',
  'StackDelete DELETE /stacks/{id} volumes keepVolumes basis wait timeoutSeconds',
  'StackDeletePlan POST /stacks/{id}/remove/plan volumes keepVolumes',
  'StackDeploy POST /stacks/{id} prune pull leaveData changeVariable basis author message wait timeoutSeconds',
  'StackHistory GET /stacks/{id}/history',
  'StackInspect GET /stacks/{id} wait timeoutSeconds anyRelease',
  'StackList GET /stacks',
  'StackModel GET /stacks/{id}/model deployment',
  'StackPlan POST /stacks/{id}/plan prune pull leaveData changeVariable message',
  'StackRestart POST /stacks/{id}/restart wait timeoutSeconds stopSeconds',
  'StackRestartPlan POST /stacks/{id}/restart/plan',
  'StackRollback POST /stacks/{id}/rollback from! to! leaveData restoreSecrets basis author message wait timeoutSeconds',
  'StackRollbackPlan POST /stacks/{id}/rollback/plan from! to! leaveData restoreSecrets',
  'StackStart POST /stacks/{id}/start wait timeoutSeconds',
  'StackStartPlan POST /stacks/{id}/start/plan',
  'StackStop POST /stacks/{id}/stop wait timeoutSeconds stopSeconds',
  'StackStopPlan POST /stacks/{id}/stop/plan',
  'SwarmStatus GET /status name',
  'SwarmWatch GET /watch since timeoutSeconds',
]

/** A new value in one of these would break generated clients. Use `openEnum` for any other set of words. */
const closedEnums = {
  DeploymentStatus: 'running converged failed superseded untracked',
  Outcome: 'running converged troubled failed',
}
/** These belong to Docker's objects, which the watch sends. */
const dockersEnums = [
  'ManagerStatus',
  'NetworkScope',
  'NodeStatus',
  'PublishStatus',
  'TaskState',
  'UpdateStatus',
  'Volume',
]

interface Operation {
  readonly operationId: string
  readonly summary: string
  readonly 'x-stability'?: string
  readonly parameters?: readonly { readonly name: string; readonly in: string; readonly required?: boolean }[]
  readonly responses: object
}

const { app } = testApp(undefined, allFeatures)
after(() => app.close())
const document = (await app.inject('/openapi.json')).json<{
  readonly paths: Readonly<Record<string, Readonly<Record<string, Operation>>>>
  readonly components: { readonly schemas: Readonly<Record<string, { readonly enum?: readonly string[] }>> }
}>()

const operations: (Operation & { readonly route: string })[] = []
for (const [path, byMethod] of Object.entries(document.paths)) {
  if (!path.startsWith('/skep/')) continue
  for (const [method, operation] of Object.entries(byMethod))
    operations.push({ ...operation, route: `${method.toUpperCase()} ${path.replace('/skep/v1', '')}` })
}
const stable = operations.filter((operation) => operation['x-stability'] === 'stable')

test('each operation says whether it is stable', () => {
  for (const { route, summary, 'x-stability': stability = '' } of operations) {
    assert.match(stability, /^(stable|experimental|internal)$/, route)
    assert.equal(summary.endsWith(`(${stability})`), stability !== 'stable', route)
  }
})

test('the stable operations are the promised ones', () => {
  const lines = stable.map(({ operationId, route, parameters = [] }) => {
    const query = parameters.filter((parameter) => parameter.in === 'query')
    return [operationId, route, ...query.map(({ name, required }) => (required ? `${name}!` : name))].join(
      ' ',
    )
  })
  assert.deepEqual(lines.sort(), stableOperations)
})

test('the reference names each stable operation', () => {
  const page = readFileSync('docs/reference/api-conventions.md', 'utf8')
  for (const { operationId } of stable) assert.ok(page.includes(`\`${operationId}\``), operationId)
})

test('a stable response has no enum that may grow', () => {
  const { schemas } = document.components
  const reached = new Set(stable.flatMap(({ responses }) => listReferences(responses)))
  for (const name of reached) {
    for (const reference of listReferences(schemas[name])) reached.add(reference)
  }
  const withEnums = [...reached].filter((name) => JSON.stringify(schemas[name]).includes('"enum":'))
  const own = withEnums.filter((name) => !dockersEnums.includes(name))
  assert.deepEqual(Object.fromEntries(own.map((name) => [name, schemas[name]?.enum?.join(' ')])), closedEnums)
})

function listReferences(schema: unknown): string[] {
  return JSON.stringify(schema).match(/(?<="#\/components\/schemas\/)\w+/g) ?? []
}
