import assert from 'node:assert/strict'
import { test } from 'node:test'
import { chooseNextMove } from '../../../src/model/nodes/drain.js'

const node = (nodeId: string) => ({ nodeId, hostname: nodeId, replace: false })
const moves = [
  { volumes: ['db', 'log'], targets: [node('b'), node('c')] },
  { volumes: ['files'], targets: [node('b')] },
]
const attempt = (nodeId: string, state: string, totalBytes = 0) => ({
  volumes: ['log', 'db'],
  to: node(nodeId),
  state,
  totalBytes,
})

test('a volume gets another target only while its service has not been stopped', () => {
  const after = (...attempts: ReturnType<typeof attempt>[]) => {
    const next = chooseNextMove(moves, attempts)
    return `${next?.volume} to ${next?.to}`
  }
  assert.equal(after(), 'db to b')
  assert.equal(after(attempt('b', 'failed')), 'db to c')
  assert.equal(after(attempt('b', 'failed'), attempt('c', 'failed')), 'files to b')
  assert.equal(after(attempt('b', 'failed', 1)), 'files to b')
  assert.equal(after(attempt('b', 'cancelled')), 'files to b')
})
