import assert from 'node:assert/strict'
import { test } from 'node:test'
import { parseNetworkLabels } from '../../../../src/model/networks/network-labels.js'
import { checkLabels } from '../../../../src/model/labels/index.js'

test("a service's labels control how connections reach its containers", () => {
  const labels = {
    'skep.lb': 'sourcehash',
    'skep.lb.idle': '15m',
    'skep.ingress': 'local',
    'skep.publish-addr': '192.0.2.7, 10.0.0.0/8,eth0,2001:db8::/32',
    'skep.drain-delay': '1.5s',
    'com.example': 'x',
  }
  checkLabels('service', labels)
  assert.deepEqual(parseNetworkLabels(labels), {
    balancing: 'sourcehash',
    idleMs: 900_000,
    ingress: 'local',
    publishAddr: ['192.0.2.7', '10.0.0.0/8', 'eth0', '2001:db8::/32'],
    drainDelayMs: 1500,
  })
})

test("without labels, connections are balanced round-robin and keep the client's address", () => {
  const defaults = { balancing: 'roundrobin', ingress: 'preserve', publishAddr: [], drainDelayMs: 0 }
  assert.deepEqual(parseNetworkLabels({}), defaults)
  assert.deepEqual(parseNetworkLabels(undefined), defaults)
  assert.deepEqual(parseNetworkLabels({ 'skep.lb': 'nonsense' }), defaults)
})

const malformed: readonly (readonly [name: string, value: string, text: RegExp])[] = [
  ['skep.lb', 'random', /^invalid label skep.lb=random: want roundrobin or sourcehash$/],
  ['skep.lb.idle', '0s', /want a duration from 1s/],
  ['skep.lb.idle', 'soon', /want a duration from 1s/],
  ['skep.ingress', 'dsr', /want preserve, snat or local$/],
  ['skep.publish-addr', '', /want up to 32 comma-separated addresses/],
  ['skep.publish-addr', '80=', /want up to 32/],
  ['skep.publish-addr', '80/icmp=eth0', /want up to 32/],
  ['skep.publish-addr', '10.0.0', /want up to 32/],
  ['skep.publish-addr', '10.0.0.0/33', /want up to 32/],
  ['skep.publish-addr', 'eth0;drop', /want up to 32/],
  ['skep.publish-addr', 'a-name-that-is-too-long', /want up to 32/],
  ['skep.drain-delay', '-1s', /want a duration from 0s to 1h/],
  ['skep.drain-delay', '61m', /want a duration from 0s to 1h/],
]

for (const [name, value, text] of malformed) {
  test(`${name}=${value} is refused`, () => {
    assert.throws(() => checkLabels('service', { [name]: value }), { code: 'InvalidArgument', message: text })
  })
}
