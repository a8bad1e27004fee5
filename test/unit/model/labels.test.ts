import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  checkHasNoSettings,
  checkLabels,
  labelDefinitions,
  labelsReplaceTasks,
  readLabel,
  readValidLabel,
} from '../../../src/model/labels/index.js'

test('known skep labels and other labels are accepted', () => {
  checkLabels('service', { a: 'b', skep: '1', 'skeptic.x': '1' })
  checkLabels('container', { 'skep.sim.exit': '1@2s', 'com.example': '' })
})

test('unknown and malformed labels are refused, and a misplaced one is told where it belongs', () => {
  assert.throws(() => checkLabels('container', { 'skep.sim.exitt': '1@2s' }), {
    code: 'InvalidArgument',
    message: /^unknown label skep\.sim\.exitt\. Did you mean skep\.sim\.exit\? /,
  })
  for (const [typo, meant] of Object.entries({
    chron: 'cron',
    scrach: 'scratch',
    cron_timezone: 'cron.timezone',
  }))
    assert.throws(
      () => checkLabels('service', { [`skep.${typo}`]: '' }),
      new RegExp(`mean skep.${meant}\\?|write skep.${meant}$`),
    )
  assert.throws(() => checkLabels('container', { 'skep.cron': '@daily' }), {
    message: /^skep\.cron is a label of services: move it to deploy\.labels /,
  })
  assert.throws(() => checkLabels('container', { 'skep.sim.exit': 'never' }), { code: 'InvalidArgument' })
})

test('a label that is not set has its default, and each default is valid', () => {
  assert.deepEqual(
    [readLabel({}, 'skep.ingress'), readLabel(undefined, 'skep.scratch')],
    ['preserve', undefined],
  )
  assert.equal(readValidLabel({ 'skep.lb': 'nonsense' }, 'skep.lb'), 'roundrobin')
  for (const [name, { value, default: text }] of labelDefinitions)
    if (text !== undefined) assert.notEqual(value.parse(text), undefined, name)
})

test('only a label that acts on containers replaces tasks', () => {
  assert.equal(labelsReplaceTasks({ 'skep.lb': 'sourcehash', other: 'a' }, {}), false)
  assert.equal(labelsReplaceTasks({}, { 'skep.api': 'discover' }), true)
  assert.equal(labelsReplaceTasks({ 'skep.shm-size': '1g' }, { 'skep.shm-size': '2g' }), true)
})

test('placement labels: syntax and swarm defaults', () => {
  checkLabels('service', {
    'skep.affinity': 'cache, prefer tier=data,com.example.x=*',
    'skep.anti-affinity': 'prefer web',
    'skep.placement.strategy': 'binpack',
    'skep.rebalance': 'auto',
  })
  checkLabels('swarm', {
    'skep.placement.strategy': 'random',
    'skep.rebalance': 'off',
    other: 'x',
  })
  assert.throws(() => checkLabels('swarm', { 'skep.rebalance': 'soon' }), { code: 'InvalidArgument' })
  for (const value of ['', 'a b', 'a,', '=x', 'x=', 'not/a/name', 'prefer']) {
    if (value === 'prefer') checkLabels('service', { 'skep.affinity': value })
    else
      assert.throws(
        () => checkLabels('service', { 'skep.affinity': value }),
        { code: 'InvalidArgument' },
        value,
      )
  }
  assert.throws(() => checkLabels('service', { 'skep.placement.strategy': 'tight' }), {
    message: 'invalid label skep.placement.strategy=tight: want spread, binpack or random',
  })
  assert.throws(() => checkLabels('swarm', { 'skep.affinity': 'web' }), {
    message: /^skep\.affinity is a label of services/,
  })
})

test('the deadline of an update is a duration', () => {
  checkLabels('service', { 'skep.update.deadline': '1h30m' })
  for (const value of ['', '10', '0s', '-5m', 'soon']) {
    assert.throws(() => checkLabels('service', { 'skep.update.deadline': value }), {
      code: 'InvalidArgument',
      message: `invalid label skep.update.deadline=${value}: want a duration of at least 1s, such as 10m`,
    })
  }
})

test('a label that only looks like one of Skep is refused with the right spelling', () => {
  const spellings = [
    'Skep.http.allow',
    'SKEP.HTTP.ALLOW',
    'skep.HTTP.allow',
    ' skep.http.allow',
    'skep.http.allow\t',
    '\u00a0skep.http.allow',
    '\ufeffskep.http.allow',
    'sk\u200bep.http.allow',
    '\uff53kep.http.allow',
    '"skep.http.allow',
    'skep_http_allow',
  ]
  for (const name of spellings) {
    const labels = { [name]: '10.0.0.0/8' }
    assert.throws(() => checkLabels('service', labels), /^[ -~]* is misspelt: write skep\.http\.allow$/, name)
    assert.throws(
      () => checkLabels('container', labels),
      /write skep\.http\.allow.* move it to deploy.labels/,
    )
    assert.throws(() => checkHasNoSettings('volume', labels), /allow is a label of services.* on a volume/)
  }
  assert.throws(() => checkLabels('service', { 'Skep.http.alow': '' }), /Did you mean skep\.http\.allow\?/)
  assert.throws(() => checkLabels('swarm', { 'Skep.encrypt': 'on' }), /write skep\.encrypt$/)
  checkLabels('service', { 'com.example.skep.http': '', 'Skep-team': '', ' Traefik.enable': '' })
  checkHasNoSettings('volume', { 'skep.owner': '' })
})
