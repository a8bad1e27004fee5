import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findMissedRules } from '../../../../src/worker/doctor/measure/firewall.js'

const missedRule = {
  chain: 'DOCKER-USER',
  text: '-p tcp -m tcp --dport 80 -j RETURN',
  verdict: 'pass',
} as const
const plain = { protocol: 'tcp', port: 8080, targetPort: 80, at: [], isHostMode: false } as const
const web = { ...plain, firewall: { ports: { ip: 8080, ip6: 80 }, missedRule } }

test('a rule that has no effect on a published port is found', () => {
  const udp = { ...plain, protocol: 'udp', port: 80 } as const
  assert.deepEqual(findMissedRules([web, udp]), [{ ...missedRule, port: '8080/tcp' }])
})

test('a rule for another published port raises no alarm, nor does a port that only the host reaches', () => {
  assert.deepEqual(findMissedRules([web, { ...plain, port: 80 }]), [])
  assert.deepEqual(findMissedRules([{ ...web, at: ['127.0.0.1'] }]), [])
})
