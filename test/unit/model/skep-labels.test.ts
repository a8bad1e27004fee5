import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkSkepLabels, checkSwarmLabels } from '../../../src/model/skep-labels.js'

test('known skep labels and other labels are accepted', () => {
  checkSkepLabels({ a: 'b', skep: '1', 'skeptic.x': '1' }, { 'skep.sim.exit': '1@2s', 'com.example': '' })
})

test('unknown, misplaced and malformed labels are refused, and the error lists the known ones', () => {
  const unknown =
    /^unknown label skep\.sim\.exitt; known labels of services: .*of containers: .*skep\.sim\.exit, /
  assert.throws(() => checkSkepLabels({}, { 'skep.sim.exitt': '1@2s' }), {
    code: 'InvalidArgument',
    message: unknown,
  })
  assert.throws(() => checkSkepLabels({ 'skep.sim.exit': '1@2s' }, {}), {
    message: /^skep\.sim\.exit is a label of containers; known labels/,
  })
  assert.throws(() => checkSkepLabels({}, { 'skep.sim.exit': 'never' }), { code: 'InvalidArgument' })
})

test('14.3 placement labels: syntax and swarm defaults', () => {
  checkSkepLabels(
    {
      'skep.affinity': 'cache, prefer tier=data,com.example.x=*',
      'skep.anti-affinity': 'prefer web',
      'skep.placement.strategy': 'binpack',
      'skep.rebalance': 'auto',
    },
    {},
  )
  checkSwarmLabels({
    'skep.placement.strategy': 'random',
    'skep.rebalance': 'off',
    'skep.brake.delay': '5m',
    other: 'x',
  })
  assert.throws(() => checkSwarmLabels({ 'skep.brake.delay': 'soon' }), { code: 'InvalidArgument' })
  for (const value of ['', 'a b', 'a,', '=x', 'x=', 'not/a/name', 'prefer']) {
    if (value === 'prefer') checkSkepLabels({ 'skep.affinity': value }, {})
    else
      assert.throws(() => checkSkepLabels({ 'skep.affinity': value }, {}), { code: 'InvalidArgument' }, value)
  }
  assert.throws(() => checkSkepLabels({ 'skep.placement.strategy': 'tight' }, {}), {
    message: 'invalid label skep.placement.strategy=tight: want spread, binpack, random',
  })
  assert.throws(() => checkSwarmLabels({ 'skep.affinity': 'web' }), {
    message:
      /^unknown label skep\.affinity; known labels of the swarm: skep\.allow, skep\.brake\.delay, skep\.disk\.clean, skep\.logs\.limit, skep\.remote-access, skep\.placement\.strategy, skep\.rebalance, skep\.sticky, skep\.simulated-nodes$/,
  })
})

test('the deadline of an update is a duration', () => {
  checkSkepLabels({ 'skep.update.deadline': '1h30m' }, {})
  for (const value of ['', '10', '0s', '-5m', 'soon']) {
    assert.throws(() => checkSkepLabels({ 'skep.update.deadline': value }, {}), {
      code: 'InvalidArgument',
      message: `invalid label skep.update.deadline=${value}: want a duration of at least 1s, such as 10m or 2h`,
    })
  }
})
