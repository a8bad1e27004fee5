import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  chooseNodes,
  parseChaos,
  parseChaosLine,
  type ChaosStep,
  type NodePresence,
} from '../../../src/cli/sim/chaos.js'
import { newSimCommand } from '../../../src/cli/sim/command.js'
import { seededRandomInt } from '../../../src/cli/sim/run.js'

const names = ['sim-1', 'sim-2', 'sim-3', 'sim-4', 'sim-5']

test('the steps of a chaos file are sorted by time', () => {
  const text = '[{"atMs":20,"action":"return","nodes":2},{"atMs":10,"action":"crash","nodes":["sim-3"]}]'
  assert.deepEqual(parseChaos(text, names), [
    { atMs: 10, action: 'crash', nodes: ['sim-3'] },
    { atMs: 20, action: 'return', nodes: 2 },
  ])
})

test('skep sim refuses a missing chaos file before any node joins', async () => {
  const args = '--nodes 3 --join-token x --manager 127.0.0.1 --chaos /no/such/file'.split(' ')
  await assert.rejects(newSimCommand([]).parseAsync(args, { from: 'user' }), {
    message: /^cannot use the chaos file \/no\/such\/file: ENOENT/,
  })
})

test('an error in a chaos file names the step', () => {
  const good = { atMs: 1, action: 'crash', nodes: 1 }
  const cases: readonly (readonly [value: unknown, text: RegExp])[] = [
    [{}, /^it must be a JSON list/],
    [[good, { ...good, action: 'explode' }], /^step 2 is not /],
    [[{ ...good, atMs: -1 }], /^step 1 is not /],
    [[{ ...good, nodes: [] }], /^step 1 is not /],
    [[{ ...good, afterMs: 3 }], /^step 1 is not /],
    [[{ ...good, nodes: ['sim-6'] }], /^there is no node sim-6$/],
    [[{ ...good, nodes: 6 }], /^there are no 6 nodes$/],
  ]
  for (const [value, text] of cases)
    assert.throws(() => parseChaos(JSON.stringify(value), names), { message: text }, JSON.stringify(value))
  assert.throws(() => parseChaos('[', names), { message: /^invalid JSON: / })
})

test('chaos steps from stdin must not have a time', () => {
  assert.deepEqual(parseChaosLine('{"action":"crash","nodes":2}', names), { action: 'crash', nodes: 2 })
  for (const [line, text] of [
    ['crash', /^invalid JSON: /],
    ['{"action":"crash","nodes":2,"atMs":1}', /^not \{"action"/],
    ['{"action":"crash","nodes":["sim-9"]}', /^there is no node sim-9$/],
  ] as const)
    assert.throws(() => parseChaosLine(line, names), { message: text }, line)
})

test('the same seed chooses the same nodes, and only nodes that the step can affect', () => {
  const crash: ChaosStep = { atMs: 0, action: 'crash', nodes: 2 }
  const up = new Map<string, NodePresence>(names.map((name) => [name, 'up']))
  const chosen = (seed: number) => chooseNodes(crash, up, seededRandomInt(seed))
  assert.deepEqual(chosen(3), chosen(3))
  const seen = new Set(Array.from({ length: 50 }, (_, seed) => chosen(seed)).flat())
  assert.deepEqual([...seen].sort(), names)
  for (let seed = 0; seed < 50; seed++) assert.equal(new Set(chosen(seed)).size, 2, `seed ${seed}`)

  const some = new Map(up).set('sim-2', 'crashed').set('sim-4', 'disconnected')
  const back = chooseNodes({ ...crash, action: 'return', nodes: 5 }, some, seededRandomInt(1))
  assert.deepEqual([...back].sort(), ['sim-2', 'sim-4'])
  const more = chooseNodes({ ...crash, nodes: 5 }, some, seededRandomInt(1))
  assert.deepEqual([...more].sort(), ['sim-1', 'sim-3', 'sim-5'])
  assert.deepEqual(chooseNodes({ ...crash, nodes: ['sim-2', 'sim-1'] }, some, seededRandomInt(1)), ['sim-1'])
})

test('random integers are spread over their range', () => {
  const randomInt = seededRandomInt(42)
  const counts = Array.from({ length: 10 }, () => 0)
  for (let index = 0; index < 10_000; index++) {
    const value = randomInt(10)
    counts[value] = (counts[value] ?? 0) + 1
  }
  assert.ok(
    counts.every((count) => count > 850 && count < 1150),
    counts.join(),
  )
})
