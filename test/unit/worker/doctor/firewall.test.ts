import assert from 'node:assert/strict'
import { test } from 'node:test'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { findMissedRules } from '../../../../src/worker/doctor/measure/firewall.js'

const web = { protocol: 'tcp', port: 8080, targetPort: 80, at: [], isHostMode: false } as const
const drop = '-p tcp -m tcp --dport 80 -j DROP'
const chainOf = (...rules: string[]) => ({
  run: async () => ['-N DOCKER-USER', ...rules.map((rule) => `-A DOCKER-USER ${rule}`), ''].join('\n'),
})

test('a rule that closes only the container’s port is found', async () => {
  const unrelated = '-p udp -m udp --dport 8080 -j DROP'
  for (const rule of [
    drop,
    `! -s 172.16.0.0/12 -i eth0 ${drop}`,
    `! -i docker0 -o docker_gwbridge ${drop}`,
    '-p tcp -m multiport --dports 443,80 -j REJECT --reject-with tcp-reset',
  ])
    assert.deepEqual(await findMissedRules(chainOf(unrelated, rule), [web]), [{ rule, port: '8080/tcp' }])
})

test('rules for other traffic raise no alarm, nor does a chain that names the published port', async () => {
  for (const rules of [
    ...['-o eth0', '-i br-1', '-s 172.18.0.0/16', '-d 172.17.0.2/32'].map((match) => [`${match} ${drop}`]),
    ['-p udp -m udp --dport 80 -j DROP'],
    ['-p tcp -m tcp ! --dport 80 -j DROP'],
    ['-p tcp -m tcp --dport 80 -j RETURN'],
    ['-p tcp -m tcp --dport 80 -m conntrack --ctorigdstport 9090 -j DROP'],
    [drop, '-m conntrack --ctorigdstport 8080 -j RETURN'],
    [drop, '-p tcp -m tcp --dport 8000:8100 -j DROP'],
  ])
    assert.deepEqual(await findMissedRules(chainOf(...rules), [web]), [], rules.join())
})

test('a port that the rule does close, or that only the host reaches, raises no alarm', async () => {
  for (const change of [{ port: 80 }, { isHostMode: true }, { at: ['127.0.0.1'] }])
    assert.deepEqual(await findMissedRules(chainOf(drop), [{ ...web, ...change }]), [])
})

test('a missing chain has no rules, but a locked one is an error', async () => {
  const failing = (code: number) => ({
    run: () => Promise.reject(new CommandError('iptables', '', code, '')),
  })
  assert.deepEqual(await findMissedRules(failing(1), [web]), [])
  await assert.rejects(findMissedRules(failing(4), [web]), CommandError)
})
