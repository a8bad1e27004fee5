import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test, type TestContext } from 'node:test'
import { addTargetChoice } from '../../../../src/cli/target.js'
import { volumeCommand } from '../../../../src/cli/volume/command.js'
import { DaemonClient, DaemonError } from '../../../../src/client/daemon-client.js'
import { restoreLost, restoreVolumesCommand } from '../../../../src/features/backups/cli/restore-volumes.js'
import { replyTo } from '../../../lib/api/replies.js'

const options = { at: '', node: '', as: '', replica: '' }
const api = new DaemonClient('unix:///unused.sock')

addTargetChoice(volumeCommand.addCommand(restoreVolumesCommand))

/** Restores two services' volumes by name. @returns the exit code, and the volumes of each restore. */
async function restoreThreeVolumes(t: TestContext, lastState: 'done' | 'failed') {
  const backups = [
    { name: 'db.1', saved: ['tables', 'journal'] },
    { name: 'web.1', saved: ['uploads'] },
  ]
  const savedNames = backups.flatMap(({ saved }) => saved)
  const restored: unknown[] = []
  const reply = (_method: string, path: string, { json }: { json?: { parts: { volumes: string[] }[] } }) => {
    if (path === '/skep/v1/backups') return replyTo('GET /skep/v1/backups', { backups, savedNames })
    if (path.startsWith('/services')) return []
    if (path.endsWith('/service-data')) return replyTo('GET /skep/v1/service-data', {})
    if (path.startsWith('/skep/v1/volumes')) return replyTo('GET /skep/v1/volumes', {})
    if (path.includes('/operations/')) return replyTo('GET /skep/v1/operations/{id}', { state: 'done' })
    if (path.endsWith('/restore-set')) {
      restored.push(...(json?.parts ?? []).map(({ volumes }) => volumes))
      return replyTo('POST /skep/v1/backups/restore-set', { restores: [{ id: 'first' }, { id: 'last' }] })
    }
    return replyTo('GET /skep/v1/volume-moves/{id}', { state: path.endsWith('last') ? lastState : 'done' })
  }
  t.mock.method(DaemonClient.prototype, 'json', async (...args: Parameters<typeof reply>) => reply(...args))
  for (const method of ['log', 'error'] as const) t.mock.method(console, method, () => undefined)
  await volumeCommand.parseAsync(['restore', ...savedNames, '-H', 'unix:///unused.sock'], { from: 'user' })
  const { exitCode } = process
  process.exitCode = undefined
  return { exitCode, restored }
}

test('a restore of several services brings all their volumes, and fails if one part does', async (t) => {
  const restored = [['tables', 'journal'], ['uploads']]
  assert.deepEqual(await restoreThreeVolumes(t, 'done'), { exitCode: 0, restored })
  assert.deepEqual(await restoreThreeVolumes(t, 'failed'), { exitCode: 1, restored })
})

/** Lets the operation of `--lost` end at once. @returns the lines on standard error. */
function endOperation(t: TestContext, operation: object): () => unknown[] {
  t.mock.method(DaemonClient.prototype, 'json', async (method: string) =>
    method === 'GET'
      ? replyTo('GET /skep/v1/operations/{id}', operation)
      : replyTo('POST /skep/v1/backups/restore-lost', { operationId: 'lost' }),
  )
  const error = t.mock.method(console, 'error', () => undefined)
  return () => error.mock.calls.map((call) => call.arguments[0])
}

test('--lost fails with the reasons of its operation', async (t) => {
  const errors = endOperation(t, {
    state: 'undone',
    warnings: ['shop: no room'],
    message: 'db.1 still lacks data',
  })
  assert.equal(await restoreLost(api, options), 1)
  assert.deepEqual(errors(), ['! shop: no room', '! db.1 still lacks data'])
})

test('--lost with nothing to restore says what it has checked, and where other losses show', async (t) => {
  const errors = endOperation(t, { state: 'done' })
  assert.equal(await restoreLost(api, options), 0)
  assert.match(String(errors()), /no service has its data on a lost node[^]*skep volume ls/)
})

/** Restores on a terminal on which the user types `answer`. @returns the screen, and each request's `rerunsJobs`. */
async function onTerminal(t: TestContext, what: string, jobs: readonly string[] | DaemonError, answer = '') {
  const stdin = Object.assign(new PassThrough(), { isTTY: true })
  stdin.write(`${answer}\n`)
  t.mock.getter(process, 'stdin', () => stdin)
  const write = t.mock.method(process.stderr, 'write', () => true)
  const backups = [{ name: 'db.1', lost: ['data'], saved: ['data'] }]
  const reruns: unknown[] = []
  const reply = (method: string, path: string, sent?: { json?: { rerunsJobs?: boolean } }) => {
    if (path.startsWith('/services')) return []
    if (path.endsWith('/service-data')) return replyTo('GET /skep/v1/service-data', {})
    if (path.startsWith('/skep/v1/volumes')) return replyTo('GET /skep/v1/volumes', {})
    if (method === 'GET') return replyTo('GET /skep/v1/backups', { backups, savedNames: ['data'] })
    if (path.includes('/plan') && jobs instanceof DaemonError) throw jobs
    if (path.includes('/restore-lost/plan'))
      return replyTo('POST /skep/v1/backups/restore-lost/plan', { restores: [{ jobs }] })
    if (path.includes('/plan')) return replyTo('POST /skep/v1/backups/restore-volumes/plan', { jobs })
    reruns.push(sent?.json?.rerunsJobs)
    throw new Error('no room')
  }
  t.mock.method(DaemonClient.prototype, 'json', async (...args: Parameters<typeof reply>) => reply(...args))
  const restored =
    what === '--lost'
      ? restoreLost(api, options)
      : volumeCommand.parseAsync(['restore', what, '-H', 'unix:///unused.sock'], { from: 'user' })
  await assert.rejects(restored, /no room/)
  return { reruns, screen: write.mock.calls.map((call) => String(call.arguments[0])).join('') }
}

for (const what of ['data', '--lost']) {
  for (const answer of ['y', 'n', ''])
    test(`a restore of ${what} on a terminal names the undone jobs, and obeys the answer "${answer}"`, async (t) => {
      const { reruns, screen } = await onTerminal(t, what, ['migrate', 'seed'], answer)
      assert.match(screen, /lacks the work of migrate and seed/)
      assert.deepEqual(reruns, [answer === 'y'])
    })

  test(`a restore of ${what} that undoes no job asks nothing`, async (t) => {
    assert.deepEqual(await onTerminal(t, what, []), { reruns: [false], screen: '' })
  })
}

test('a second run on a terminal can follow the restore that is under way', async (t) => {
  const conflict = new DaemonError(409, 'volume data is being restored on a')
  assert.deepEqual((await onTerminal(t, 'data', conflict)).reruns, [false])
})
