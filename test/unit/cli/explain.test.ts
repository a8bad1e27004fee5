import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseTasks, formatExplanation } from '../../../src/cli/explain/command.js'
import type { TaskResponse } from '../../../src/routes/schema/types.js'

type State = TaskResponse['DesiredState']

const task = (ID: string, State: State, Err = '', DesiredState: State = 'running') => ({
  ID,
  CreatedAt: `2026-01-01T00:00:0${ID}Z`,
  DesiredState,
  Status: { State, Err, Timestamp: '', PortStatus: {} },
})

test('for a service, one waiting task is explained for each reason', () => {
  const tasks = [
    task('1', 'running'),
    task('2', 'pending', 'x'),
    task('3', 'pending', 'x'),
    task('4', 'new', 'y'),
  ]
  assert.deepEqual(chooseTasks(tasks).toSorted(), ['2', '4'])
  assert.deepEqual(chooseTasks([task('1', 'running'), task('2', 'failed', 'x', 'shutdown')]), ['1'])
  assert.deepEqual(chooseTasks([task('1', 'failed', 'x', 'shutdown')]), ['1'])
  assert.deepEqual(chooseTasks([]), [])
})

test('the text of an explanation has a line for each node', () => {
  const use = { total: 4e9, reserved: 1.5e9, free: 2.5e9 }
  const memory = { total: 8 * 2 ** 30, reserved: 2 ** 30, free: 7 * 2 ** 30 }
  const verdict = {
    nanoCpus: use,
    memoryBytes: memory,
    genericResources: [],
    activeTasks: 3,
    activeTasksOfService: 1,
  }
  const text = formatExplanation({
    taskId: 't',
    taskName: 'web.1.t',
    state: 'pending',
    desiredState: 'running',
    message: '',
    error: '',
    summary: 'waits for a node',
    strategy: 'swarm',
    localData: [],
    nodes: [
      { ...verdict, nodeId: '1', hostname: 'a', fits: true, reasons: [] },
      { ...verdict, nodeId: '2', hostname: '', fits: false, reasons: [{ filter: 'ready', text: 'is down' }] },
      { ...verdict, nodeId: '3', hostname: 'a', fits: true, reasons: [] },
    ],
  })
  assert.equal(
    text,
    [
      'web.1.t waits for a node.',
      'Nodes are ranked by: fewest tasks of the service, then fewest tasks.',
      '',
      'NODE    VERDICT   CPUS RESERVED   MEMORY RESERVED   OTHER TASKS (OF SERVICE)   WHY NOT',
      'a (1)   fits      1.5 of 4        1 GiB of 8 GiB    3 (1)',
      '2       no        1.5 of 4        1 GiB of 8 GiB    3 (1)                      is down',
      'a (3)   fits      1.5 of 4        1 GiB of 8 GiB    3 (1)',
    ].join('\n'),
  )
})
