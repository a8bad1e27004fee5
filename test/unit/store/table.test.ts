import assert from 'node:assert/strict'
import { test } from 'node:test'
import { indexBy, Table } from '../../../src/store/table.js'
import { seededRandom } from '../../lib/fakes/simulated-env.js'

interface Thing {
  readonly id: string
  readonly version: number
  readonly createdAtMs: number
  readonly updatedAtMs: number
  readonly colours: readonly string[]
}

const thing = (id: string, version = 1, colours: readonly string[] = []): Thing => ({
  id,
  version,
  createdAtMs: 0,
  updatedAtMs: 0,
  colours,
})
const things = () =>
  new Table<Thing, 'colour'>({
    colour: indexBy(
      ({ colours }: Thing) => colours,
      (colours) => colours,
    ),
  })
const ids = (list: readonly Thing[]) => list.map(({ id }) => id)

test('lists are sorted by ID, whatever order objects came in', () => {
  const table = things()
  for (const id of ['c', 'a', 'b']) table.set(id, thing(id))
  assert.deepEqual(ids(table.list()), ['a', 'b', 'c'])
  assert.equal(table.size, 3)
})

test('a returned list never changes', () => {
  const table = things()
  table.set('a', thing('a'))
  const before = table.list()
  table.set('b', thing('b'))
  table.set('a', thing('a', 2))
  assert.deepEqual(before, [thing('a')])
  assert.deepEqual(table.list(), [thing('a', 2), thing('b')])
})

test('an unchanged table returns the same list again', () => {
  const table = things()
  table.set('a', thing('a'))
  assert.equal(table.list(), table.list())
})

test('the list under a key stays the same until something in it changes', () => {
  const table = things()
  for (const id of ['a', 'b', 'c']) table.set(id, thing(id, 1, id === 'c' ? ['blue'] : ['red']))
  const red = table.by('colour', 'red')
  table.set('c', thing('c', 2, ['blue']))
  assert.equal(table.by('colour', 'red'), red)
  table.set('b', thing('b', 2, ['red']))
  assert.deepEqual(table.by('colour', 'red'), [thing('a', 1, ['red']), thing('b', 2, ['red'])])
  assert.deepEqual(red, [thing('a', 1, ['red']), thing('b', 1, ['red'])])
})

test('the unsorted list is complete after any reads and changes', () => {
  const table = things()
  for (const id of ['b', 'a']) table.set(id, thing(id))
  const inAnyOrder = () => ids(table.unsorted()).sort()
  assert.deepEqual(inAnyOrder(), ['a', 'b'])
  table.list()
  const before = table.unsorted()
  table.set('c', thing('c'))
  table.set('a', undefined)
  assert.deepEqual(inAnyOrder(), ['b', 'c'])
  assert.deepEqual(ids(before).sort(), ['a', 'b'])
})

test('objects are found by a prefix of their ID', () => {
  const table = things()
  for (const id of ['b', 'ab', 'abc', 'abd', 'ac']) table.set(id, thing(id))
  assert.deepEqual(ids(table.byIdPrefix('ab')), ['ab', 'abc', 'abd'])
  assert.deepEqual(ids(table.byIdPrefix('')), ['ab', 'abc', 'abd', 'ac', 'b'])
  assert.deepEqual(ids(table.byIdPrefix('x')), [])
})

test('an object is found under each of its keys, and not under those it has lost', () => {
  const table = things()
  table.set('a', thing('a', 1, ['red', 'blue']))
  table.set('b', thing('b', 1, ['blue']))
  assert.deepEqual(ids(table.by('colour', 'blue')), ['a', 'b'])
  table.set('a', thing('a', 2, ['red', 'green']))
  assert.deepEqual(ids(table.by('colour', 'blue')), ['b'])
  assert.deepEqual(table.by('colour', 'red'), [thing('a', 2, ['red', 'green'])])
  table.set('b', undefined)
  assert.deepEqual(ids(table.by('colour', 'blue')), [])
  table.set('a', undefined)
  assert.deepEqual(ids(table.by('colour', 'green')), [])
  assert.equal(table.size, 0)
})

test('a table behaves like a plain map after random changes', () => {
  const seed = 20261121
  const random = seededRandom(seed)
  const below = (bound: number) => Math.floor(random() * bound)
  const table = things()
  const plain = new Map<string, Thing>()
  for (let step = 0; step < 5000; step++) {
    const id = String(below(300))
    const object = below(3) === 0 ? undefined : thing(id, step, ['red', 'blue'].slice(below(3)))
    table.set(id, object)
    if (object === undefined) plain.delete(id)
    else plain.set(id, object)
    if (below(10) > 0) continue
    const expected = [...plain.values()].sort((a, b) => (a.id < b.id ? -1 : 1))
    assert.deepEqual(table.list(), expected, `seed ${seed}, step ${step}`)
    assert.deepEqual(
      table.by('colour', 'blue'),
      expected.filter(({ colours }) => colours.includes('blue')),
      `seed ${seed}, step ${step}`,
    )
    assert.equal(table.countBy('colour', 'blue'), table.by('colour', 'blue').length)
  }
})

test('removing a missing object, or storing the same one again, changes nothing', () => {
  const table = things()
  const stored = thing('a', 1, ['red'])
  table.set('a', stored)
  const before = table.list()
  table.set('missing', undefined)
  table.set('a', stored)
  assert.equal(table.list(), before)
})

test('an object that has the same key twice is listed once, and can be removed', () => {
  const table = things()
  table.set('a', thing('a', 1, ['red', 'red']))
  assert.deepEqual(ids(table.by('colour', 'red')), ['a'])
  table.set('a', undefined)
  assert.equal(table.countBy('colour', 'red'), 0)
})

test('the list under a key loses its last object when that is removed', () => {
  const table = things()
  for (const id of ['a', 'b', 'c']) table.set(id, thing(id, 1, ['red']))
  table.by('colour', 'red')
  table.set('c', undefined)
  assert.deepEqual(ids(table.by('colour', 'red')), ['a', 'b'])
})

test('an update computes no index keys if their part of the object is the same', () => {
  let computed = 0
  const keys = (colours: readonly string[]) => {
    computed++
    return colours
  }
  const table = new Table<Thing, 'colour'>({ colour: indexBy(({ colours }: Thing) => colours, keys) })
  const first = thing('a', 1, ['red'])
  table.set('a', first)
  table.set('a', { ...first, version: 2 })
  assert.equal(computed, 1)
  assert.equal(table.by('colour', 'red')[0]?.version, 2)
})

test("an index's list keeps its identity until one of its objects changes", () => {
  const table = things()
  for (const id of ['a', 'b']) table.set(id, thing(id, 1, ['red']))
  const before = table.by('colour', 'red')
  assert.equal(table.by('colour', 'red'), before)
  table.set('c', thing('c', 1, ['blue']))
  assert.equal(table.by('colour', 'red'), before)
  table.set('a', { ...(before[0] ?? assert.fail()), version: 2 })
  assert.equal(table.by('colour', 'red')[0]?.version, 2)
})
