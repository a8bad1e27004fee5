import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isLostNode } from '../../../../src/model/nodes/node-absence.js'
import type { Node } from '../../../../src/model/objects.js'
import { canJoinOverlays, mayChangeEligibility } from '../../../../src/manager/orchestrator/node.js'
import { aNode } from './builders.js'

const ready = aNode().status

test('global services check a node again if a change may affect constraints', () => {
  const node = aNode()
  const described = (description: Node['description']) => ({ ...node, ...(description && { description }) })
  const before = { Hostname: 'a', Platform: { OS: 'linux' }, Engine: { Labels: { disk: 'ssd' } } }
  const matters = (after: Node['description'], from: Node['description'] = before) =>
    mayChangeEligibility(described(from), described(after))
  assert.equal(matters(structuredClone(before)), false)
  assert.equal(matters({ ...before, Resources: { NanoCPUs: 1 } }), false)
  assert.equal(matters({ ...before, Hostname: 'b' }), true)
  assert.equal(matters({ ...before, Platform: { OS: 'windows' } }), true)
  assert.equal(matters({ ...before, Engine: { Labels: {} } }), true)
  assert.equal(mayChangeEligibility(node, described(before)), true, 'its first description')
})

test('global services check a node again when it joins, leaves or is lost', () => {
  const node = aNode()
  assert.equal(mayChangeEligibility(undefined, node), true)
  assert.equal(mayChangeEligibility(node, undefined), true)
  assert.equal(mayChangeEligibility(node, { ...node, status: { ...ready, state: 'unknown' } }), false)
  assert.equal(mayChangeEligibility(node, { ...node, status: { ...ready, state: 'down' } }), true)
  assert.equal(mayChangeEligibility(node, { ...node, status: { ...ready, addr: '10.0.0.9' } }), true)
  assert.equal(mayChangeEligibility(node, { ...node, role: 'manager' }), true)
})

test('a node that is down is lost', () => {
  const down = { ...ready, state: 'down' as const }
  assert.equal(isLostNode(aNode()), false)
  assert.equal(isLostNode(aNode('n', { status: down })), true)
})

test('only nodes on the data path that take new tasks can connect containers', () => {
  const dataPath = { addr: '' }
  assert.equal(canJoinOverlays(undefined), false)
  assert.equal(canJoinOverlays(aNode()), false)
  assert.equal(canJoinOverlays(aNode('n', { dataPath })), true)
  assert.equal(canJoinOverlays(aNode('n', { dataPath, spec: {} })), true)
  assert.equal(canJoinOverlays(aNode('n', { dataPath, spec: { Availability: 'pause' } })), false)
})
