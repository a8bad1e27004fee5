import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { test } from 'node:test'
import { actions } from '../../conformance/outcomes/actions.js'
import { compare } from '../../conformance/outcomes/compare.js'
import { events } from '../../conformance/outcomes/events.js'
import type { Exit } from '../../conformance/outcomes/lab.js'
import { accepted, isAccepted } from '../../conformance/outcomes/listed.js'
import type { Sight } from '../../conformance/outcomes/observe.js'
import { generateRound } from '../../conformance/outcomes/round.js'

test('each accepted outcome has a row that says what the user gains', () => {
  for (const { page, quote } of accepted) {
    const row = readFileSync(page, 'utf8')
      .split('\n')
      .find((line) => line.startsWith(`| ${quote}`))
    assert.match(row ?? '', /^(\| [^|]+ ){4}\|$/, `${page}: ${quote}`)
  }
})

test('a few consecutive seeds play every action and event', () => {
  const rounds = [0, 1, 2, 3, 4].flatMap((seed) => [
    generateRound('compose', seed, 20),
    generateRound('swarm', seed, 10),
  ])
  const played = rounds.flatMap(({ steps }) => steps).flatMap(({ turns }) => turns.map(({ what }) => what))
  assert.deepEqual(new Set(played), new Set(Object.keys({ ...actions, ...events })))
})

test('the comparison reports what is worse, and not what is better', () => {
  const usual = {
    running: 1,
    starts: 1,
    sees: ['a'],
    dataFrom: 1,
    answer: 's1_site s1_database',
    silentSeconds: 20,
  }
  const outcomes = (sight: Partial<Sight>, exit: Exit) => [
    { exits: { s1: [exit] }, sights: { s1_site: { ...usual, ...sight } } },
  ]
  const found = (sight: Partial<Sight>, exit: Exit = 0, exitOfRival = 0) =>
    compare(generateRound('compose', 1, 1), outcomes({}, exitOfRival), outcomes(sight, exit))
      .map(({ aspect }) => aspect)
      .join()

  assert.equal(found({ starts: 0, dataFrom: 0, silentSeconds: 0 }, 2, 1), '')
  assert.equal(found({}, 2), 'fails')
  assert.equal(found({}, 'hangs', 1), 'fails')
  assert.equal(found({}, 0, 1), 'succeeds')
  assert.equal(found({ running: 0 }), 'runs fewer')
  assert.equal(found({ running: 2, starts: 2 }), 'runs more')
  assert.equal(found({ starts: 2 }), 'starts more often')
  assert.equal(found({ sees: ['a', 'b'] }), 'sees other settings')
  assert.equal(found({ dataFrom: 2 }), 'loses data')
  assert.equal(found({ answer: 's1_site s2_database' }), 'misses its database')
  assert.equal(found({ silentSeconds: 40 }), 'is silent for longer')
})

test('Skep must follow the file where its rival does not', () => {
  const round = generateRound('compose', 1, 1)
  const turn = round.steps[0]?.turns[0] ?? assert.fail()
  const found = (override: Record<string, string>, rival: Partial<Sight>, skep: Partial<Sight>) => {
    const services = [{ ...(turn.services[0] ?? assert.fail()), replicas: 2, override }]
    const outcomes = (sight: Partial<Sight>) => [
      { exits: {}, sights: { s1_site: { running: 2, starts: 0, sees: [], ...sight } } },
    ]
    const steps = [{ event: undefined, turns: [{ ...turn, services }] }]
    return compare({ ...round, steps }, outcomes(rival), outcomes(skep)).map(({ aspect }) => aspect)
  }

  assert.deepEqual(found({}, { running: 3 }, { running: 2 }), [])
  assert.deepEqual(found({}, { running: 3 }, { running: 1 }), ['runs fewer'])
  assert.deepEqual(found({}, {}, { answer: 's1_site' }), [])
  assert.deepEqual(found({ ports: '!reset []' }, {}, { answer: 's1_site' }), ['is public'])
})

test('Skep may start once what the rival fails to start after a removal', () => {
  const round = generateRound('swarm', 0, 1)
  const step = round.steps.at(-1) ?? assert.fail()
  const replicas = step.turns[0]?.services[0]?.replicas ?? assert.fail()
  const outcomes = (running: number, starts: number) => [
    { exits: {}, sights: { s1_site: { running, starts, sees: [] } } },
  ]
  const found = (running: number, starts: number) =>
    compare({ ...round, steps: [step] }, outcomes(0, 0), outcomes(running, starts)).map(
      ({ aspect }) => aspect,
    )

  assert.equal(step.turns[0]?.what, 'remove and deploy')
  assert.deepEqual([found(replicas, replicas), found(0, replicas)], [[], []])
  assert.deepEqual(found(replicas, replicas + 1), ['starts more often'])
  assert.deepEqual(found(replicas + 1, replicas + 1), ['runs more'])
})

test('Docker may revive an ended task by chance only after a release and a restart of its node', () => {
  const round = generateRound('swarm', 221551182, 10)
  const mayRunFewer = (kind: string) =>
    round.steps.flatMap(({ turns }, step) => {
      const turn = turns.find(({ scene }) => scene === 's7') ?? assert.fail()
      const service = turn.services.find((one) => one.kind === kind) ?? assert.fail()
      return isAccepted({ round, step, turn, service, aspect: 'runs fewer', canPass: true, text: '' })
        ? step
        : []
    })

  // The database never restarts. It is released in step 3. Both wait for their host, which is down in step 4.
  assert.deepEqual(mayRunFewer('database'), [4, 5, 6])
  assert.deepEqual(mayRunFewer('site'), [4])
})

test('Docker may repeat a finished set-up task in an unchanged deployment, and Skep must run it in a release', () => {
  const round = generateRound('swarm', 678596443, 10)
  const mayNotRun = round.steps.flatMap(({ turns }, step) => {
    const turn = turns.find(({ scene }) => scene === 's7') ?? assert.fail()
    const [service = assert.fail()] = turn.services
    return isAccepted({ round, step, turn, service, aspect: 'does not run', canPass: true, text: '' })
      ? step
      : []
  })

  // Step 1 changes the tag with `docker service update`, step 3 deploys, and step 6 removes and deploys.
  assert.deepEqual(mayNotRun, [3])
})
