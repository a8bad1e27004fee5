import assert from 'node:assert/strict'
import { test } from 'node:test'
import { LogCursors } from '../../../../src/manager/dispatcher/index.js'
import type { TaskLogMessage } from '../../../../src/model/logs/logs.js'

const second = 1_000_000_000n
const options = { follow: true, stdout: true, stderr: true }

function messages(taskId: string, ...seconds: readonly number[]): { messages: TaskLogMessage[] } {
  const source = { nodeId: 'n', serviceId: 's', taskId, stream: 'stdout' as const, attrs: {} }
  const data = Buffer.from('line\n')
  return {
    messages: seconds.map((at) => ({ source, timestampNs: BigInt(at * 10) * (second / 10n), data })),
  }
}

test('a log position is a timestamp that lags by seconds at most, plus a message count', () => {
  const cursors = new LogCursors({ options, starts: new Map() }, () => true)
  cursors.took(messages('a', 5, 5, 5))
  assert.deepEqual(cursors.starts().get('a'), { sinceNs: 0n, skip: 3 })
  cursors.took(messages('a', 8, 8, 8.5, 8.2, 9))
  assert.deepEqual(cursors.starts().get('a'), { sinceNs: 0n, skip: 8 })
  cursors.took(messages('a', 12))
  assert.deepEqual(cursors.starts().get('a'), { sinceNs: 8n * second, skip: 6 })
})

test('a log continues from the position that it was given', () => {
  const starts = new Map([
    ['a', { sinceNs: 5n * second, skip: 2 }],
    ['b', { tail: 3 }],
  ])
  const cursors = new LogCursors({ options, starts }, () => true)
  cursors.took(messages('a', 5, 4.9, 6))
  assert.deepEqual(
    cursors.starts().get('a'),
    { sinceNs: 5n * second, skip: 4 },
    'what is older is not counted',
  )
  assert.deepEqual(cursors.starts().get('b'), { tail: 3 })
  cursors.took({ messages: [], positions: new Map([['b', { sinceNs: 7n * second, skip: 1 }]]) })
  cursors.took(messages('b', 8))
  assert.deepEqual(cursors.starts().get('b'), { sinceNs: 7n * second, skip: 2 })
})

test('positions of removed tasks are forgotten', () => {
  const cursors = new LogCursors({ options, starts: new Map() }, (taskId) => taskId === 't0')
  for (let task = 0; task < 10_000; task++) cursors.took(messages(`t${task}`, task))
  assert.ok(cursors.starts().size < 500, `${cursors.starts().size} are left`)
  assert.ok(cursors.has('t0'))
  assert.ok(cursors.has('t9999'), 'a replica may not know the newest yet')
})
