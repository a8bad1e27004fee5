import assert from 'node:assert/strict'
import { test } from 'node:test'
import { isRestricted, unknownUserRules } from '../../../../src/worker/dataplane/plan/user-rules.js'

const destination = { protocol: 'tcp', port: 8080, address: '172.18.0.2' }
const dropAll = '-i eth0 -j DROP'

const restricting = [
  [dropAll],
  ['! -s 192.0.2.0/24 -i eth0 -j REJECT --reject-with icmp-port-unreachable'],
  ['-p tcp -m conntrack --ctorigdstport 8080 -j DROP'],
  ['-p tcp -m multiport --dports 22,8000:8100 -j f2b-web'],
  ['-p tcp -m tcp ! --dport 443 -j DROP'],
  ['! -p udp -g my-chain'],
  ['! -i docker0 -o docker_gwbridge -d 172.16.0.0/12 -j DROP'],
  ['-m comment --comment "not -p udp -j RETURN" -j DROP'],
  ['-s 192.0.2.1/32 -p tcp -m tcp --dport 8080 -j RETURN', dropAll],
  ['-i wg0 -p tcp -m tcp --dport 8080 -j RETURN', dropAll],
  ['-i wg0 -j RETURN', '-j DROP'],
  ['-m conntrack --ctstate RELATED,ESTABLISHED -j RETURN', dropAll],
  [dropAll, '-j RETURN'],
]

const harmless = [
  [],
  ['-j RETURN'],
  ['-i br0 -o br0 -j ACCEPT', '-j LOG --log-prefix docker'],
  ['-p udp -j DROP', '-p tcp -m tcp --dport 5432 -j DROP'],
  ['-d 169.254.169.254/32 -j DROP', '-o eth0 -j DROP', '-i docker0 -j DROP'],
  ['-m conntrack --ctstate INVALID -j DROP'],
  ['-i eth0 -p tcp -m multiport --dports 80,8080 -m comment --comment web -j RETURN', dropAll],
  ['-p tcp -m conntrack --ctorigdstport 8080 -j ACCEPT', dropAll],
]

test('a port is restricted if a rule of DOCKER-USER may stop any of its clients', () => {
  const restricts = (chain: readonly string[]) =>
    isRestricted([[], chain.map((rule) => ` ${rule}`)], destination)
  for (const chain of restricting) assert.equal(restricts(chain), true, chain.join('\n'))
  for (const chain of harmless) assert.equal(restricts(chain), false, chain.join('\n'))
  assert.equal(isRestricted(unknownUserRules, destination), true)
})
