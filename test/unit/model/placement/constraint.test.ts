import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  nodeMatches,
  parseStoredConstraints,
  listRequiredNodes,
  type ConstrainedNode,
} from '../../../../src/model/placement/constraint.js'
import { parseConstraint } from '../../../../src/model/placement/parse-constraint.js'

const node: ConstrainedNode = {
  id: 'ABC123',
  spec: { Labels: { Zone: 'eu-1', zone: 'us' } },
  role: 'manager',
  description: {
    Hostname: 'Box',
    Platform: { OS: 'linux', Architecture: 'x86_64' },
    Engine: { Labels: { disk: 'ssd' } },
  },
  status: { state: 'ready', message: '', addr: '10.1.2.3' },
}

const matches = (...expressions: string[]) => nodeMatches(expressions.map(parseConstraint), node)

const holding = [
  'node.id==abc123',
  'NODE.ID == ABC123',
  'node.id!=abc12',
  'node.hostname==box',
  'node.role==manager',
  'node.role!=worker',
  'node.platform.os==Linux',
  'node.platform.arch==x86_64',
  'node.platform.arch!=amd64',
  'node.labels.Zone==EU-1',
  'node.labels.zone==us',
  'NODE.LABELS.zone==us',
  'node.labels.missing!=x',
  'engine.labels.disk==ssd',
  'engine.labels.missing!=ssd',
  'node.ip==10.1.2.3',
  'node.ip==10.1.0.0/16',
  'node.ip!=10.2.0.0/16',
]
const failing = [
  'node.id==abc',
  'node.id!=abc123',
  'node.platform.arch==amd64',
  'node.labels.ZONE==us',
  'node.labels.missing==x',
  'node.hostname==b.*',
  'node.ip==10.1.2.4',
  'node.ip==nonsense',
  'node.ip!=nonsense',
  'node.ip!=10.1.0.0/99',
  'node.labels.==x',
  'node.labels.!=x',
  'nobody.knows==x',
  'nobody.knows!=x',
]
for (const expression of holding) test(`holds: ${expression}`, () => assert.equal(matches(expression), true))
for (const expression of failing)
  test(`does not hold: ${expression}`, () => assert.equal(matches(expression), false))

test('all constraints must hold, and an empty list always holds', () => {
  assert.equal(matches('node.role==manager', 'node.hostname==box'), true)
  assert.equal(matches('node.role==manager', 'node.hostname==other'), false)
  assert.equal(matches(), true)
})

test('a node that has not reported yet has empty values', () => {
  const { description: _, ...silent } = node
  assert.equal(nodeMatches(['node.hostname!=x', 'engine.labels.a!=b'].map(parseConstraint), silent), true)
  assert.equal(nodeMatches(['node.hostname==x'].map(parseConstraint), silent), false)
})

test('an expression is split once, and its sides are trimmed', () => {
  assert.deepEqual(['  node.id  !=  a b '].map(parseConstraint), [
    { key: 'node.id', operator: '!=', value: 'a b' },
  ])
})

test('malformed expressions are refused', () => {
  const cases = {
    foo: 'constraint expected one operator from ==, !=',
    'node.id=x': 'constraint expected one operator from ==, !=',
    '1x==a': "key '1x' is invalid",
    'a==b': "key 'a' is invalid",
    'a!=b==c': "key 'a!=b' is invalid",
    'node.id==': "value '' is invalid",
    'node.id==a;b': "value 'a;b' is invalid",
  }
  for (const [expression, text] of Object.entries(cases)) {
    assert.throws(() => parseConstraint(expression), {
      code: 'Unknown',
      message: `rpc error: code = Unknown desc = ${text}`,
    })
    assert.deepEqual(parseStoredConstraints({ Constraints: ['node.id==a', expression] }), [])
  }
  assert.deepEqual(parseStoredConstraints(undefined), [])
})

test('each spelling of a constraint requires the same node', () => {
  const required = (...Constraints: string[]) =>
    listRequiredNodes({ TaskTemplate: { Placement: { Constraints } } })
  for (const text of ['node.hostname==one', ' Node.Hostname\t== ONE ', 'node.ID == one'])
    assert.deepEqual(required(text), ['one'], text)
  assert.deepEqual(required('node.hostname!=one', 'node.labels.node.id==one'), [])
})
