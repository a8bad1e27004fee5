import assert from 'node:assert/strict'
import { test } from 'node:test'
import { awaitEncryption, changedLabels, labelCommand } from '../../../src/cli/label/command.js'
import { listLabelNames } from '../../../src/model/labels/index.js'
import { replyTo } from '../../lib/api/replies.js'

test('skep label adds, replaces and removes labels, and keeps the others', () => {
  const before = { a: '1', b: '2', c: '3' }
  assert.deepEqual(changedLabels(before, ['b=x=y', 'd='], ['a']), { b: 'x=y', c: '3', d: '' })
  assert.throws(() => changedLabels(before, ['b'], []), /invalid label "b": must be KEY=VALUE/)
  assert.throws(() => changedLabels(before, ['=b'], []), /must be KEY=VALUE/)
  assert.throws(() => changedLabels(before, ['telegram://1:KEY@telegram?chats=1'], []), /a URL is no label/)
  assert.throws(() => changedLabels(before, ['skep.notify='], []), /remove it with --rm skep.notify/)
  assert.throws(() => changedLabels(before, [], ['x']), /the swarm has no label x/)
})

test('the help of skep label names every label that Skep reads', () => {
  const named = [...labelCommand.description().matchAll(/^ {2}(skep\.\S+):/gm)].map(([, name]) => name)
  assert.deepEqual(new Set(named), new Set(listLabelNames('swarm')))
})

test('skep label names a node that is down, because it has not confirmed the encryption', async () => {
  const warningsAt = (encryption: string) => {
    const swarm = replyTo('GET /swarm', { Spec: { Labels: { 'skep.encrypt': encryption } } })
    const status = replyTo('GET /skep/v1/status', { encryption, downNodes: [{ hostname: 'n3' }] })
    return awaitEncryption({ json: (_, path) => Promise.resolve(path.endsWith('/swarm') ? swarm : status) })
  }
  assert.match((await warningsAt('on')).join(), /^node n3 is down.* clear text/)
  assert.deepEqual(await warningsAt('off'), [])
})

test('skep label keeps waiting while the daemon restarts', async () => {
  const swarm = replyTo('GET /swarm', { Spec: { Labels: { 'skep.encrypt': 'off' } } })
  const status = replyTo('GET /skep/v1/status', { encryption: 'off' })
  let requests = 0
  const json = async (_method: string, path: string) => {
    if (++requests === 2) throw new Error('connection refused')
    return path.endsWith('/swarm') ? swarm : status
  }
  assert.deepEqual(await awaitEncryption({ json }), [])
})
