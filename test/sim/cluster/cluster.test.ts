import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/seed-workers.js'
import { firstSeed, isSoak, seedCount } from '../seeds.js'
import { faults } from './faults.js'
import type { Patch } from './builds.js'
import type { WorkerOptions } from './seed-worker.js'
import type { Outcome } from './simulation.js'

const script = new URL('seed-worker.js', import.meta.url)
const seeds = isSoak ? seedCount(80) : 12

async function play(first: number, count: number, options: WorkerOptions = {}): Promise<readonly Outcome[]> {
  return (await playSeeds(script, first, count, options)) as readonly Outcome[]
}

test(`${seeds} seeds break no invariant, and every swarm converges`, async (t) => {
  const outcomes = await play(firstSeed, seeds)
  const failures = outcomes.flatMap(({ seed, failure }) =>
    failure === undefined ? [] : `seed ${seed}: ${failure}`,
  )
  assert.deepEqual(failures, [], 'to see the trace of a seed, run: npm run simulate -- SEED')
  const totals: Record<string, number> = {}
  for (const [name, count] of outcomes.flatMap(({ counts }) => Object.entries(counts)))
    totals[name] = (totals[name] ?? 0) + count
  t.diagnostic(JSON.stringify({ firstSeed, ...totals }))
  // A simulation in which nothing happens finds nothing.
  const rare = ['volume moves', 'upgrades', 'missed rotations', 'leaders that leave', 'lost file changes']
  const expected = [
    'acknowledged writes',
    'starts of the database',
    'pruned volumes',
    'second writers',
    'discoveries',
    'measured tasks',
    'repeated deployments',
    'neglected swarms',
    ...(isSoak ? [...Object.keys(faults), ...rare, 'cron runs', 'missed deadlines'] : []),
  ]
  assert.deepEqual(
    expected.filter((name) => totals[name] === undefined),
    [],
  )
})

test('one seed gives one trace, also in another thread and after other seeds', async () => {
  const traceOf = (outcomes: readonly Outcome[], seed: number) =>
    outcomes.find((one) => one.seed === seed)?.traceHash
  const [alone, together] = [await play(3, 1), await play(1, 3)]
  assert.equal(traceOf(alone, 3), traceOf(together, 3))
  assert.notEqual(traceOf(together, 2), traceOf(together, 3))
})

/**
 * Faults that Skep once had. The search starts at a seed that found the fault. After a change of the product, other
 * seeds find it, so the test only takes longer.
 */
const pastFaults: Readonly<Record<string, { patch: Patch; until: RegExp; from: number }>> = {
  'a witness that misses the end of a root rotation never returns': {
    patch: [
      'node/manager-client.js',
      'if (isForeignRoot(error))',
      "if (isForeignRoot(error) && certificateIdentity(this.#keys.certificate).role !== 'witness')",
    ],
    until: /does not converge: host\d is down/,
    from: 61,
  },
  'a new label reaches a node that is too old for it': {
    patch: ['model/cluster-version.js', 'Object.hasOwn(labels, label)', 'false'],
    until: /which is too old/,
    from: 1,
  },
  'a deployment takes an update in progress for its own, and restarts the dependents': {
    patch: ['manager/orchestrator/deployment.js', 'isDeepStrictEqual(spec, service.spec)', 'false'],
    until: /a repeated deployment of web would change services/,
    from: 7,
  },
  'an unchanged deployment replaces healthy tasks': {
    patch: [
      'manager/control/stacks/retry.js',
      'if (tasks.length === 0)',
      "for (const task of tx.tasks.by('service', service.id)) if (tx.clusterMs - task.madeAtMs > 5000) tx.update('tasks', task.id, { retry: true }); if (tasks.length === 0)",
    ],
    until: /a repeated deployment of \w+ has changed specs or tasks/,
    from: 1,
  },
  'the status hides a pruned image': {
    patch: ['manager/problems/services.js', '...missingImage(view, service),', ''],
    until: /has no problem, but service idle has lost its image/,
    from: 2,
  },
  'join returns before the manager has its vote': {
    patch: ['node/node.js', '.replica.hasVote === false', '.replica.hasVote === null'],
    until: /has joined, but has no vote/,
    from: 1,
  },
  'a node starts a task on a volume that was pruned': {
    patch: ['model/data-check.js', 'if (!facts.exists)', 'if (false)'],
    until: /its volume was created again/,
    from: 1,
  },
  'a leader that leaves stays as a dead voter': {
    patch: [
      'node/roles/manager.js',
      '|| manager.members.list().every(',
      '|| manager.isLeading || manager.members.list().every(',
    ],
    until: /has left, but stays a voter/,
    from: 9,
  },
}

for (const [name, { patch, until, from }] of Object.entries(pastFaults)) {
  test(`finds a past fault: ${name}`, async (t) => {
    const search = { until, found: new Int32Array(new SharedArrayBuffer(4)) }
    const found = (await play(from, 400, { patches: [patch], search })).find(({ failure = '' }) =>
      until.test(failure),
    )
    assert.ok(found !== undefined, 'no seed finds it')
    t.diagnostic(`seed ${found.seed}: ${found.failure?.split('\n')[0]}`)
  })
}
