import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listFeaturesOfLabels } from '../../../src/model/cluster/cluster-version.js'
import { listChannels, withHiddenUrl } from '../../../src/model/cluster/notify-url.js'
import { checkLabels } from '../../../src/model/labels/index.js'
import { parseDestination } from '../../../src/model/labels/notify.js'
import type { Cluster } from '../../../src/model/objects.js'
import { aCluster } from '../../lib/fakes/builders.js'
import { chatUrls } from '../../lib/servers/chat-services.js'

const relabel = (urls: string, before?: Cluster) =>
  aCluster(withHiddenUrl({ Labels: { 'skep.notify': urls } }, before))
const readShown = ({ spec }: Cluster) => spec.Labels?.['skep.notify'] ?? ''
const parse = (urls: string) => listChannels(relabel(urls)).map(({ url }) => parseDestination(url))
const mail = 'smtp://ann:KEY@mail.test:587/?from=a@x.test&to=b@x.test'

test('one webhook is stored as in cluster version 1, and all else needs version 2', () => {
  const webhook = 'https://me:KEY@chat.test/hooks/KEY?a=1,2'
  const cluster = relabel(webhook)
  assert.equal(readShown(cluster), 'https://chat.test/(hidden)')
  assert.deepEqual(
    [cluster.notify, cluster.notifyChannels],
    [{ url: webhook, count: 0, announced: [] }, undefined],
  )
  assert.equal(withHiddenUrl(cluster.spec, cluster).notify, cluster.notify)
  assert.deepEqual(withHiddenUrl({}, cluster), { spec: {} })

  const versions = [webhook, readShown(cluster), mail, `${webhook} ${webhook}2`, `${webhook},${mail}`].map(
    (urls) => listFeaturesOfLabels({ 'skep.notify': urls })[0]?.since,
  )
  assert.deepEqual(versions, [undefined, undefined, 2, 2, 2])
})

test('the label shows only schemes and hosts, and keeps the URLs when a client sends it back', () => {
  const cluster = relabel(`${mail},c@x.test,ntfy://:KEY@ntfy.sh/KEY, ${Object.values(chatUrls).join('\n')}`)
  assert.deepEqual(readShown(cluster).split(' '), [
    'smtp://mail.test:587/(hidden)',
    'smtp://mail.test:587/(hidden-2)',
    'ntfy://ntfy.sh/(hidden)',
    'telegram://telegram/(hidden)',
    'discord://693853386302554172/(hidden)',
    'slack://webhook/(hidden)',
  ])
  checkLabels('swarm', cluster.spec.Labels)
  assert.deepEqual(relabel(readShown(cluster), cluster).notifyChannels, cluster.notifyChannels)
})

test('a channel keeps its name and its state while others come and go', () => {
  const before = relabel('https://a.test/1 https://a.test/2')
  const [, second] = listChannels(before)
  const after = relabel(
    'https://a.test/3 https://a.test/(hidden-2) https://a.test/4 https://a.test/2',
    before,
  )
  assert.equal(
    readShown(after),
    'https://a.test/(hidden) https://a.test/(hidden-2) https://a.test/(hidden-3)',
  )
  assert.equal(listChannels(after)[1], second)
  const alone = relabel('https://a.test/(hidden-2)', after)
  assert.equal(alone.notify, second)
})

test("an email's URL has Shoutrrr's meaning, and a password needs TLS", () => {
  assert.deepEqual(parse('smtp://a%40x.test:p%2Fw@[::1]/?fromAddress=a@x.test&toAddresses=b+c@x.test'), [
    {
      service: 'smtp',
      host: '::1',
      port: 25,
      tls: 'required',
      login: { user: 'a@x.test', password: 'p/w' },
      from: 'a@x.test',
      to: 'b+c@x.test',
    },
  ])
  const urls = [mail.replace('587', '465'), mail.replace('ann:KEY@', ''), `${mail}&encryption=None`]
  assert.deepEqual(
    parse(urls.join(' ')).map((mailbox) => mailbox?.service === 'smtp' && mailbox.tls),
    ['implicit', 'optional', 'none'],
  )
})

test('a bad URL, or the hidden one of another swarm, is refused and not repeated', () => {
  const cluster = relabel(mail)
  for (const url of [
    '',
    'chat.test/KEY',
    'file:///KEY',
    'constructor://KEY',
    'https://KEY.test/(hidden)',
    'smtp://mail.test:587/(hidden-2)',
    `https://a.test KEY`,
    `${mail}&KEY=1`,
    `${mail}&to=KEY@x.test`,
    `${mail}&encryption=KEY`,
    `${mail}%0d%0aBcc:KEY@x.test`,
    mail.replace('KEY', 'KEY%'),
    mail.replace('KEY', '12/KEY'),
    mail.replace('KEY', '12#KEY'),
    mail.replace('&to=b@x.test', ''),
    'ntfy://KEY',
    'ntfy://ntfy.sh/KEY?scheme=ftp',
    'telegram://1:KEY@telegram',
    'discord://123@KEY',
    'slack://xoxb:1-2-KEY@C001',
    Array.from({ length: 11 }, (_, number) => `https://a.test/KEY${number}`).join(' '),
    `https://a.test/${'KEY'.repeat(10_000)}`,
  ]) {
    const message = /^invalid label skep.notify: want (?!.*(?<!hooks\/)KEY)/
    assert.throws(() => relabel(url, cluster), { code: 'InvalidArgument', message }, url)
  }
})
