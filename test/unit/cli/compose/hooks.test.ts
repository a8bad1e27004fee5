import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkLabels, readLabel } from '../../../../src/model/labels/index.js'
import { listSpecChanges } from '../../../../src/routes/services/named-changes.js'
import { stackOfText } from './stack-of.js'

const servicesWith = (keys: string) => stackOfText(`services: { web: { image: app, ${keys} } }`).services

test('post_start and pre_stop become labels', () => {
  const [{ Labels } = {}] = servicesWith(`
    post_start: [{ command: "chown 'a b' /data", user: root, privileged: 'true', environment: [B=2, A=1, C] }],
    pre_stop: [{ command: [sync], working_dir: /data, x-note: a }, { command: stop }]`)
  assert.equal(
    Labels?.['skep.post-start'],
    '[{"command":["chown","a b","/data"],"user":"root","privileged":true,"environment":{"A":"1","B":"2"}}]',
  )
  assert.deepEqual(readLabel(Labels, 'skep.pre-stop'), [
    { command: ['sync'], working_dir: '/data' },
    { command: ['stop'] },
  ])
})

test('a hook that could never run is refused', () => {
  assert.throws(() => servicesWith('pre_stop: [{ command: [] }]'), /web: a pre_stop hook has no command/)
  assert.throws(() => servicesWith('post_start: [{ command: a, working_dir: b }]'), /not an absolute path/)
  for (const value of [
    'true',
    '[]',
    '[null]',
    '[{"command":"true"}]',
    '[{"command":[1]}]',
    '[{"command":["a"],"privileged":"true"}]',
    '[{"command":["a"],"Privileged":true}]',
    '[{"command":["a"],"environment":["A=1"]}]',
  ])
    assert.throws(() => checkLabels('service', { 'skep.post-start': value }), /invalid label/, value)
})

test("a plan shows that a hook's variable changes, but not its value", () => {
  const [before = {}] = servicesWith('pre_stop: [{ command: a, environment: [KEY=old] }]')
  const [after = {}] = servicesWith('pre_stop: [{ command: a, environment: [KEY=new] }]')
  const shown = '[{"command":["a"],"environment":{"KEY":"(hidden)"}}]'
  assert.deepEqual(listSpecChanges(before, after), [
    { path: 'Labels[skep.pre-stop]', before: shown, after: shown },
  ])
})
