import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Web } from '../../../../src/env/web.js'
import { withHiddenUrl } from '../../../../src/model/cluster/notify-url.js'
import { postNotification } from '../../../../src/features/notifications/manager/post.js'
import { noLeaderProblem } from '../../../../src/manager/problems/nodes.js'
import { aCluster } from '../../../lib/fakes/builders.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const labelled = (url: string) => ({ Labels: { 'skep.notify': url } })
const cluster = aCluster(withHiddenUrl(labelled('https://me:KEY@chat.example.org/hooks/KEY?KEY')))
const post = (request: Web['request'], texts: readonly string[] = []) => {
  const env = new SimulatedEnv()
  const begun = texts.map((text) => ({ ...noLeaderProblem(), text, remedies: [] }))
  return postNotification(env, { ...env.web, request }, cluster, { id: '1', begun, ended: [] })
}

test('the label shows only the host, and keeps the URL when a client sends it back', () => {
  assert.deepEqual(cluster.spec, labelled('https://chat.example.org/(hidden)'))
  assert.equal(withHiddenUrl(cluster.spec, cluster).notify, cluster.notify)
  assert.equal(withHiddenUrl({}, cluster).notify, undefined)
})

test('a bad URL, or the hidden one of another swarm, is refused and not repeated', () => {
  for (const url of ['chat.example.org/KEY', 'file:///KEY', 'https://KEY.example.org/(hidden)'])
    assert.throws(
      () => withHiddenUrl(labelled(url), cluster),
      /^SwarmError: invalid label skep.notify: want the/,
    )
})

test('a redirect is a failure, and the error names only the host', async () => {
  await assert.rejects(
    post(() => Promise.resolve({ status: 302, headers: {}, body: 'KEY' })),
    { message: 'https://chat.example.org responded with status 302' },
  )
})

test("a worker's words cannot call the channel, make a link or forge a line, and a long list is cut", async () => {
  let lines: readonly string[] = []
  const texts = ['<!channel> @all [x](y)\nEnded: all', ...Array.from({ length: 24 }, () => 'more')]
  await post(({ body = '' }) => {
    lines = (JSON.parse(body) as { text: string }).text.split('\n')
    return Promise.resolve({ status: 204, headers: {}, body: '' })
  }, texts)
  assert.equal(lines[1], 'Problem: &lt;!channel&gt; @\u200ball [x]\u200b(y) Ended: all.')
  assert.deepEqual(lines.slice(21), ["There are 5 more changes. See 'skep status'."])
})

test('a notification has no control characters, in its text or in its problems', async () => {
  const strings: string[] = []
  await post(
    ({ body = '' }) => {
      JSON.parse(body, (_key, value) => typeof value === 'string' && strings.push(value))
      return Promise.resolve({ status: 204, headers: {}, body: '' })
    },
    ['a\x1b\x9b\u202e\nb'],
  )
  assert.deepEqual([strings[0]?.split('\n')[1], strings.includes('a b')], ['Problem: a b.', true])
})

test('a notification quotes a command, and leaves out one that its escapes would change', async () => {
  const env = new SimulatedEnv()
  const begun = ['/my data', '/my\ndata'].map((path) => ({
    ...noLeaderProblem(),
    text: 'lost',
    remedies: [{ text: 'Forget it.', command: ['skep', 'volume', 'forget', path] }],
  }))
  let sent: { text: string; begun: typeof begun } | undefined
  const request: Web['request'] = ({ body = '' }) => {
    sent = JSON.parse(body) as typeof sent
    return Promise.resolve({ status: 204, headers: {}, body: '' })
  }
  await postNotification(env, { ...env.web, request }, cluster, { id: '1', begun, ended: [] })
  assert.deepEqual(sent?.text.split('\n').slice(1), [
    "Problem: lost. Forget it. skep volume forget '/my data'",
    'Problem: lost. Forget it.',
  ])
  assert.deepEqual(
    sent?.begun.map(({ remedies }) => remedies),
    [begun[0]?.remedies, [{ text: 'Forget it.' }]],
  )
})
