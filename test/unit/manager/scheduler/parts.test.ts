import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { Failures } from '../../../../src/manager/scheduler/failures.js'
import { claimGenerics, buildPool, remainingPool } from '../../../../src/manager/policy/generic-resources.js'
import { Heap } from '../../../../src/manager/scheduler/heap.js'
import { formatBytes, formatCpus } from '../../../../src/model/text/units.js'
import { sumReservations } from '../../../../src/manager/scheduler/index.js'
import { emptyTables } from '../../../../src/store/schema.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { runningTask } from './fixture.js'

test('a heap pops the least element first, even between pushes', () => {
  const random = seededRandom(1)
  const numbers = Array.from({ length: 50 }, () => Math.floor(random() * 30))
  const heap = new Heap(numbers.slice(0, 20), (a, b) => a < b)
  for (const number of numbers.slice(20)) heap.push(number)
  const inOrder = numbers.toSorted((a, b) => a - b)
  assert.deepEqual(
    numbers.map(() => heap.pop()),
    inOrder,
  )
  assert.equal(heap.pop(), undefined)
})

test('five failures within five minutes count as many, per node and spec version', () => {
  const failures = new Failures()
  for (const atMs of [0, 1000, 2000, 3000]) failures.record('web/1', 'n1', atMs)
  failures.record('web/1', 'n2', 3000)
  assert.deepEqual([...failures.of('web/1', 3000)], [])
  failures.record('web/1', 'n1', 4000)
  assert.deepEqual([...failures.of('web/1', 4000)], [['n1', 5]])
  assert.deepEqual([...failures.of('web/2', 4000)], [])
  assert.deepEqual([...failures.of('web/1', 299_999)], [['n1', 5]])
  assert.deepEqual([...failures.of('web/1', 300_000)], [], 'the first is forgotten')
  failures.record('web/1', 'n1', 300_000)
  assert.deepEqual([...failures.of('web/1', 300_000)], [['n1', 5]])
  failures.record('web2/1', 'n1', 300_000)
  failures.forget('web')
  assert.deepEqual([...failures.of('web/1', 300_000)], [])
})

test('named generic resources are claimed one by one, and freed when their task is gone', () => {
  const name = (Value: string) => ({ NamedResourceSpec: { Kind: 'gpu', Value } })
  const count = (Value: number) => ({ DiscreteResourceSpec: { Kind: 'ssd', Value } })
  const pool = buildPool([name('a'), count(2), name('b'), count(1)])
  assert.deepEqual(
    [...pool],
    [
      ['gpu', ['a', 'b']],
      ['ssd', 3],
    ],
  )
  const left = remainingPool(pool, [[name('a'), count(2)], [name('gone')]])
  assert.deepEqual(
    [...left],
    [
      ['gpu', ['b']],
      ['ssd', 1],
    ],
  )
  assert.deepEqual(
    claimGenerics(
      left,
      new Map([
        ['gpu', 1],
        ['ssd', 1],
      ]),
    ),
    [name('b'), count(1)],
  )
  assert.equal(claimGenerics(left, new Map([['gpu', 2]])), undefined)
  assert.equal(claimGenerics(left, new Map([['fpga', 1]])), undefined)
})

test('sizes are formatted in human-readable units', () => {
  assert.deepEqual([1.5e9, 2e9, 1e6, 0].map(formatCpus), ['1.5', '2', '0.001', '0'])
  const bytes = [0, 1023, 1024, 1.25 * 2 ** 30, -(2 ** 20), 2 ** 65]
  assert.deepEqual(bytes.map(formatBytes), ['0 B', '1023 B', '1 KiB', '1.3 GiB', '-1 MiB', '32768 PiB'])
})

test('tasks reserve what they ask for until they have ended', () => {
  const tables = emptyTables()
  const spec = { Resources: { Reservations: { NanoCPUs: 1e9, MemoryBytes: 100 } } }
  for (const id of ['a', 'b']) tables.tasks.set(id, runningTask(id, 'n1', { spec }))
  tables.tasks.set('other', runningTask('other', 'n2', { spec }))
  assert.deepEqual(sumReservations(tables, 'n1'), { nanoCpus: 2e9, memoryBytes: 200 })
  const status = { state: TaskState.Failed, timestampMs: 0, message: '' }
  tables.tasks.set('a', runningTask('a', 'n1', { spec, status }))
  assert.deepEqual(sumReservations(tables, 'n1'), { nanoCpus: 1e9, memoryBytes: 100 })
})
