import assert from 'node:assert/strict'
import { test } from 'node:test'
import { DaemonError } from '../../../src/client/daemon-client.js'
import { commit, expectedServices } from '../../../src/cli/deploy/apply.js'
import { follow } from '../../../src/cli/deploy/follow.js'
import { OutOfTime, DeployTimeout } from '../../../src/cli/deploy/timeout.js'
import { DeployProgress } from '../../../src/cli/deploy/progress.js'
import { planText } from '../../../src/cli/deploy/text.js'
import type { DeployPlan, SwarmState } from '../../../src/routes/schema/types.js'

const web = { name: 'shop_web', revision: 2, mustComplete: false }

type ServiceState = SwarmState['services'][number]
type Stability = NonNullable<ServiceState['stability']>

function service(state: ServiceState['state'], stability: Stability, more: object = {}) {
  const running = state === 'converged' ? 1 : 0
  return {
    serviceId: 's1',
    serviceName: 'shop_web',
    revision: 2,
    state,
    stability,
    reason: '',
    running,
    desired: 1,
    ...more,
  }
}

const outcomeOf = (...services: ReturnType<typeof service>[]) =>
  new DeployProgress([web]).step(services, 0).outcome

test('each state of a service is printed once, and the service converges when it has stayed up', () => {
  const progress = new DeployProgress([web])
  const pending = service('pending', 'starting', { reason: 'no node' })
  const steps = [pending, pending, service('converged', 'monitoring'), service('converged', 'stable')]
  assert.deepEqual(
    steps.map((one) => progress.step([one], 0)).map(({ lines, outcome }) => [lines, outcome]),
    [
      [['shop_web   pending       0 of 1   no node'], undefined],
      [[], undefined],
      [['shop_web   monitoring    1 of 1'], undefined],
      [['shop_web   converged     1 of 1'], 'converged'],
    ],
  )
})

test('the line of a service that takes long is repeated', () => {
  const progress = new DeployProgress([web])
  const counts = [0, 19_000, 20_000, 21_000].map(
    (nowMs) => progress.step([service('pending', 'starting')], nowMs).lines.length,
  )
  assert.deepEqual(counts, [1, 0, 1, 0])
})

test('a service that cannot recover fails the deployment at once', () => {
  assert.equal(outcomeOf(service('paused', 'restarting')), 'failed')
  assert.equal(outcomeOf(service('failing', 'given-up')), 'failed')
})

test('a service that keeps restarting fails the deployment after a while, even if it runs at times', () => {
  const progress = new DeployProgress([web])
  const at = (nowMs: number, stability: Stability) =>
    progress.step([service('failing', stability)], nowMs).outcome
  assert.deepEqual(
    [at(0, 'restarting'), at(29_999, 'restarting'), at(30_000, 'monitoring'), at(31_000, 'restarting')],
    [undefined, undefined, undefined, 'failed'],
  )
  assert.equal(outcomeOf(service('failing', 'stable')), 'converged')
})

test('a service that runs again after failures is not shown as failing', () => {
  const progress = new DeployProgress([web])
  const reason = 'shop_web.1 failed: exit 1'
  assert.deepEqual(
    (['restarting', 'monitoring', 'stable'] as const).flatMap(
      (stability) => progress.step([service('failing', stability, { reason })], 0).lines,
    ),
    [
      `shop_web   failing       0 of 1   ${reason}`,
      `shop_web   monitoring    1 of 1   restarted after ${reason}`,
      'shop_web   converged     1 of 1',
    ],
  )
})

test('a job that runs again after a failure must still complete', () => {
  const services = [{ Name: 'shop_web', Mode: { ReplicatedJob: {} } }]
  const progress = new DeployProgress(expectedServices({ services, dependencies: [] }, []))
  assert.equal(progress.step([service('failing', 'stable')], 0).outcome, undefined)
  assert.equal(progress.step([service('complete', 'stable')], 0).outcome, 'converged')
})

test('only the revisions of this deployment count', () => {
  assert.equal(outcomeOf(service('converged', 'stable', { revision: 1 })), undefined)
  assert.equal(outcomeOf(service('converged', 'stable', { revision: 3 })), 'failed')
  assert.equal(outcomeOf(), 'failed')
  const undone = { revision: 3, lastChange: { cause: 'failure' } }
  assert.equal(outcomeOf(service('updating', 'starting', undone)), undefined)
  assert.equal(outcomeOf(service('rolled-back', 'stable', undone)), 'failed')
  const left = service('paused', 'restarting', { serviceName: 'shop_old' })
  assert.equal(outcomeOf(service('converged', 'stable'), left), 'converged')
})

test('a deployment waits until a migration service has completed', () => {
  const progress = new DeployProgress([{ ...web, mustComplete: true }])
  assert.equal(progress.step([service('converged', 'stable')], 0).outcome, undefined)
  assert.equal(progress.step([service('complete', 'stable')], 0).outcome, 'converged')
})

/** Returns a function that returns or throws the responses in turn, and then repeats the last one. */
function responding<T>(...responses: readonly (T | Error)[]): () => Promise<T> {
  let calls = 0
  return () => {
    const response = responses[Math.min(calls++, responses.length - 1)]
    assert.ok(response)
    return response instanceof Error ? Promise.reject(response) : Promise.resolve(response)
  }
}

function aMinute(): DeployTimeout {
  let nowMs = 0
  return new DeployTimeout({ nowMs: () => nowMs, sleep: (ms) => Promise.resolve(void (nowMs += ms)) }, 60_000)
}

const away = new Error('Cannot connect to the daemon')

test('a deployment keeps waiting through a restart of the daemon, and ignores a manager without a leader', async () => {
  const json = responding<unknown>(
    away,
    new DaemonError(503, 'This node is not a swarm manager.'),
    { hasLeader: false, services: [] },
    { hasLeader: true, services: [service('converged', 'stable')], problems: [], warnings: [] },
  )
  const open = responding<never>(away)
  assert.equal(await follow({ json, open }, 'shop', [web], aMinute()), 'converged')
  await assert.rejects(follow({ json: open, open }, 'shop', [web], aMinute()), OutOfTime)
})

test("a deployment needs attention after a problem of its stack, but not after a service's past failure", async () => {
  const outcomeWith = (kind: string, name: string) => {
    const problems = [{ id: '1', kind, text: '', advice: [], services: [name] }]
    const json = responding<unknown>({
      hasLeader: true,
      services: [service('converged', 'stable')],
      problems,
      warnings: [],
    })
    return follow({ json, open: responding<never>(away) }, 'shop', [web], aMinute())
  }
  assert.equal(await outcomeWith('data-left-behind', 'shop_web'), 'troubled')
  assert.equal(await outcomeWith('service', 'shop_orphan'), 'troubled')
  assert.equal(await outcomeWith('service', 'shop_web'), 'converged')
})

test('after a lost response, a new plan shows whether the stack was stored', async () => {
  const planOf = (basis: string, action: 'update' | 'keep'): DeployPlan => ({
    basis,
    volumeNotes: [],
    warnings: [],
    changes: [{ kind: 'service', name: 'shop_web', action, changes: [], revision: 2 }],
    unplaced: [],
  })
  const [before, stored, other] = [planOf('a', 'update'), planOf('b', 'keep'), planOf('c', 'update')]
  const run = (applies: readonly (DeployPlan | Error)[], plans: readonly (DeployPlan | Error)[]) =>
    commit({ apply: responding(...applies), plan: responding(...plans) }, before, aMinute())
  const conflict = new DaemonError(409, 'stack shop has changed since the plan was made')
  const fault = new DaemonError(500, 'lost leadership')
  assert.equal(await run([away], [away, stored]), stored.changes)
  assert.equal(await run([fault, before], [before]), before.changes)
  assert.equal(await run([away, conflict], [before, stored]), stored.changes)
  assert.equal(await run([away], [other]), undefined)
  await assert.rejects(run([conflict], [stored]), conflict)
  await assert.rejects(run([fault], [before]), fault)
  await assert.rejects(run([away], [away]), OutOfTime)
})

test('a plan has a line for each object and each change', () => {
  const text = planText({
    basis: '',
    volumeNotes: [],
    warnings: [],
    changes: [
      { kind: 'network', name: 'shop_back', action: 'keep', changes: [] },
      {
        kind: 'service',
        name: 'shop_web',
        action: 'update',
        changes: [
          { path: 'Mode.Replicated.Replicas', before: 1, after: 2 },
          { path: 'Labels[a]', after: 'b' },
        ],
      },
      { kind: 'service', name: 'shop_old', action: 'leave', changes: [] },
    ],
    unplaced: [{ serviceName: 'shop_web', nodes: [{ hostname: 'one', reasons: ['is drained', 'is full'] }] }],
  })
  assert.deepEqual(text.split('\n'), [
    '=   network   shop_back',
    '~   service   shop_web    Mode.Replicated.Replicas: 1 -> 2',
    '                          Labels[a]: + b',
    '-   service   shop_old    not removed: use --prune',
    '! shop_web fits on no node:',
    '    one: is drained; is full',
  ])
})
