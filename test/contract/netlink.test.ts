import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readlinkSync } from 'node:fs'
import { test } from 'node:test'
import { libc } from '../../src/env/libc.js'
import {
  attributeText,
  decodeAttributes,
  encodeAttribute,
} from '../../src/worker/dataplane/netlink/messages.js'
import { NetlinkSocket, type NetlinkBatch } from '../../src/worker/dataplane/netlink/socket.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { enterOwnNetwork } from '../lib/runner/own-network.js'

const skip = needs('netns')
if (skip === false) enterOwnNetwork(import.meta.url)

const RTM_GETLINK = 18
const RTNLGRP_IPV4_ROUTE = 7
const NLM_F_DUMP = 0x300
const IFLA_IFNAME = 3
const ifinfomsg = Buffer.alloc(16)

const ip = (...lines: string[]) => execFileSync('ip', ['-batch', '-'], { input: `${lines.join('\n')}\n` })

test('a socket makes requests in another namespace, and the thread stays in its own', { skip }, async () => {
  ip('netns add other', 'link add there netns other type bridge')
  const home = readlinkSync('/proc/thread-self/ns/net')
  const socket = new NetlinkSocket({ protocol: 'route', namespace: '/run/netns/other' })
  assert.equal(readlinkSync('/proc/thread-self/ns/net'), home)
  const names = socket
    .request({ type: RTM_GETLINK, flags: NLM_F_DUMP, payload: ifinfomsg })
    .map(({ payload }) => attributeText(decodeAttributes(payload, ifinfomsg.length).get(IFLA_IFNAME)))
  assert.ok(names.includes('there') && !names.includes('eth0'), names.join())
  const payload = Buffer.concat([ifinfomsg, encodeAttribute(IFLA_IFNAME, 'eth0')])
  assert.throws(() => socket.request({ type: RTM_GETLINK, flags: 0, payload }), { code: 'ENODEV' })
  socket.close()
})

test('the thread returns to its previous namespace after work in another one', { skip }, async () => {
  ip('netns add outer', 'netns add inner')
  const current = () => readlinkSync('/proc/thread-self/ns/net')
  libc.inNamespace('/run/netns/outer', () => {
    const outer = current()
    assert.notEqual(libc.inNamespace('/run/netns/inner', current), outer)
    assert.equal(current(), outer)
  })
})

test('a listener is notified of an overrun, and gets further notifications after it', { skip }, async () => {
  const socket = new NetlinkSocket({
    protocol: 'route',
    groups: [RTNLGRP_IPV4_ROUTE],
    bufferBytes: 4096,
  })
  const batches: NetlinkBatch[] = []
  socket.onReadable(() => batches.push(socket.receive()))
  ip(...Array.from({ length: 100 }, (_, at) => `route add 10.1.${at}.0/24 dev eth0`))
  await eventually('the overrun', () => batches[0]?.isOverrun)
  ip('route add 10.2.0.0/24 dev eth0')
  const next = await eventually('the next notification', () => batches[1])
  assert.deepEqual([next.isOverrun, next.messages.length], [false, 1])
  socket.close()
})
