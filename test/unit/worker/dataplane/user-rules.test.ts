import assert from 'node:assert/strict'
import { test } from 'node:test'
import {
  chooseFirewallView,
  isRestricted,
  selectRulesFor,
} from '../../../../src/worker/dataplane/plan/user-rules.js'
import { parseIptables } from '../../../../src/worker/dataplane/user-rules/iptables-listing.js'
import {
  findUserTables,
  findPortSets,
  parseNftTable,
} from '../../../../src/worker/dataplane/user-rules/nftables-listing.js'
import { unreadableChain, type UserRules } from '../../../../src/worker/dataplane/user-rules/rule.js'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { seeds } from '../../../sim/seeds.js'

const destination = { protocol: 'tcp', port: 8080, address: '172.18.0.2' }
const dropAll = '-i eth0 -j DROP'

const on = (port: number | string, verdict: string, from = '') =>
  `${from}-p tcp -m tcp --dport ${port} -j ${verdict}`
const [office, strangers, attacker] = ['-s 192.0.2.0/24 ', '! -s 192.0.2.0/24 ', '-s 198.51.100.1/32 ']
const original = (verdict: string) => `-p tcp -m conntrack --ctorigdstport 8080 -j ${verdict}`
const ufwDocker = (...routes: readonly string[]) => [
  '-j ufw-user-forward',
  '-s 10.0.0.0/8 -j RETURN',
  '-d 172.16.0.0/12 -p tcp -m tcp --tcp-flags FIN,SYN,RST,ACK SYN -j ufw-docker-logging-deny',
  '-A ufw-docker-logging-deny -m limit --limit 3/min -j LOG --log-prefix "[UFW DOCKER BLOCK] "',
  '-A ufw-docker-logging-deny -j DROP',
  ...routes.map((rule) => `-A ufw-user-forward ${rule}`),
]

/** Parses rules of iptables. Those that name no chain are in DOCKER-USER. */
const iptables = (rules: readonly string[], family: 'ip' | 'ip6' = 'ip') =>
  parseIptables(family, [
    ...['f2b-web', 'my-chain', 'ufw-user-forward', 'ufw-docker-logging-deny'].map((chain) => `-N ${chain}`),
    ...rules.map((rule) => (rule.startsWith('-A ') ? rule : `-A DOCKER-USER ${rule}`)),
  ])

const nftListing = (rules: readonly string[], policy = 'accept') =>
  [
    'table inet wall {',
    '\tchain forward {',
    ...[`type filter hook forward priority filter - 1; policy ${policy};`, ...rules].map(
      (rule) => `\t\t${rule}`,
    ),
    '\t}',
    '',
    '\tchain deny {',
    '\t\tlog prefix "no accept " counter drop',
    '\t}',
    '}',
  ].join('\n')
const portSet = 'table inet wall {\n\tset web {\n\t\telements = { 22, 443,\n\t\t\t     8000-8100 }\n\t}\n}'
const nft = (rules: readonly string[], policy?: string) =>
  parseNftTable({ family: 'inet', name: 'wall' }, nftListing(rules, policy), new Map([['web', portSet]]))

const viewOf = (rules: UserRules, targets: readonly [number, ...number[]] = [80]) =>
  chooseFirewallView(selectRulesFor(rules, 'docker_gwbridge'), destination, targets)
const restricts = (rules: UserRules, isHostMode = false) =>
  isRestricted(
    selectRulesFor(rules, 'docker_gwbridge'),
    destination,
    isHostMode ? { ports: { ip: 80, ip6: 80 } } : viewOf(rules),
    isHostMode,
  )

const restricting = [
  [on(80, 'DROP')],
  [on(80, 'RETURN'), dropAll],
  ['-i br-lan -j DROP'],
  ['-j my-chain', `-A my-chain ${on(8080, 'RETURN')}`, dropAll],
  ufwDocker(on(443, 'ACCEPT')),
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
  ufwDocker(on(8080, 'ACCEPT')),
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
  for (const family of ['ip', 'ip6'] as const) {
    for (const chain of restricting) assert.equal(restricts(iptables(chain, family)), true, chain.join('\n'))
    for (const chain of harmless) assert.equal(restricts(iptables(chain, family)), false, chain.join('\n'))
  }
  assert.equal(restricts([unreadableChain]), true)
})

test('a block list does not restrict a port in host mode, and a rule in another chain must name the port', () => {
  assert.equal(restricts(iptables([on(80, 'DROP', strangers)]), true), true)
  assert.equal(restricts(iptables([on(80, 'RETURN', office), dropAll]), true), true)
  assert.equal(restricts(iptables([on(80, 'DROP', attacker), on(80, 'f2b-web')]), true), false)
  assert.equal(restricts(nft(['ip saddr != 192.0.2.0/24 tcp dport 80 drop'])), true)
  assert.equal(restricts(nft(['ip saddr @banned drop', 'iifname "eth0" accept'], 'drop')), false)
})

function assertShown(port: number, cases: readonly UserRules[]): void {
  for (const rules of cases)
    assert.equal(
      viewOf(rules).ports.ip,
      port,
      rules.flatMap((chain) => chain.rules.map(({ text }) => text)).join('\n'),
    )
}

test('the firewall sees the container’s port, so that a rule from Compose closes it', () => {
  assertShown(80, [
    ...[
      [],
      [on(80, 'DROP')],
      [on('1:1024', 'REJECT --reject-with tcp-reset')],
      [on(80, 'DROP', strangers), original('DROP')],
      [on(80, 'RETURN', office), on(80, 'DROP')],
      [on(80, 'RETURN', office), on(80, 'DROP', attacker)],
      ['-i wg0 -j RETURN', on(80, 'DROP'), '-p udp -m udp --dport 8080 -j DROP'],
      ['-p tcp -m multiport --dports 80,443 -j f2b-web', original('RETURN'), dropAll],
      ['-p tcp -m tcp ! --dport 80 -j RETURN', dropAll],
      [`-A FORWARD ${on(80, 'DROP')}`],
      ['-A FORWARD -o docker_gwbridge -m comment --comment skep -j ACCEPT', `-A FORWARD ${on(8080, 'DROP')}`],
      [`-o eth0 ${on(8080, 'DROP')}`, `-A INPUT ${on(8080, 'DROP')}`],
      // Both ports are named, and the rule for the container's is the stricter one.
      [on(8080, 'DROP', attacker), on(80, 'DROP', strangers)],
      [on(8080, 'DROP', strangers), on(80, 'DROP')],
      [on(80, 'RETURN', office), on(80, 'DROP'), `${attacker}-j DROP`],
      [on(80, 'DROP'), on('1024:65535', 'RETURN'), dropAll],
      ufwDocker(on(80, 'DROP')),
    ].map((rules) => iptables(rules)),
    nft(['tcp dport 80 drop']),
    nft([
      'ct state established,related accept',
      'meta l4proto { tcp, udp } th dport { 53, 80-90 } jump deny',
    ]),
    nft(['meta l4proto tcp ct original proto-dst 8080 accept'], 'drop'),
    nft(['ct status dnat accept', 'tcp dport 8080 drop']),
    nft(['tcp dport vmap { 22 : accept, 80 : drop }', 'udp dport 8080 drop']),
  ])
})

test('the firewall sees the published port if the other one would undo a rule, or admit more clients', () => {
  assertShown(8080, [
    ...[
      [on(8080, 'DROP')],
      [on('8000:8100', 'DROP', attacker)],
      [on(8080, 'f2b-web')],
      [on(8080, 'RETURN'), dropAll],
      [on(8080, 'RETURN'), on(80, 'DROP')],
      ['-p tcp -m tcp ! --dport 8080 -j DROP'],
      [`-i docker_gwbridge ${on(8080, 'DROP')}`],
      [`-A FORWARD ${on(8080, 'DROP')}`],
      ['-p tcp -m set --match-set closed dst -j DROP'],
      [on(80, 'DROP', strangers), on(8080, 'DROP', '! -s 203.0.113.0/24 ')],
      [`-i eth0 ${on(80, 'DROP')}`, `-i wg0 ${on(8080, 'DROP')}`],
      // These lists admit port 80, which may be that of a website. They have always closed 8080.
      [on(80, 'RETURN'), dropAll],
      ['-p tcp -m multiport ! --dports 80,443 -j DROP'],
      ufwDocker(on(80, 'DROP', attacker), on(80, 'ACCEPT')),
      ufwDocker(on(8080, 'ACCEPT')),
    ].map((rules) => iptables(rules)),
    [unreadableChain],
    nft(['iifname "eth0" tcp dport 8080 counter reject with tcp reset comment "accept nobody"']),
    nft(['oifname { "docker0", "docker_*" } tcp dport @web accept'], 'drop'),
    nft(['tcp dport 80 accept'], 'drop'),
    nft(['tcp dport vmap { 8080 : jump deny }']),
    nft(['tcp dport vmap @verdicts']),
    nft(['tcp dport > 1024 drop']),
    nft(['meta l4proto . th dport @closed drop']),
    nft(['tcp dport . ip saddr { 8080 . 192.0.2.1 } drop']),
  ])
})

test('each IP family has its own port, and the strictest container port of an update counts', () => {
  const rules = [...iptables([on(80, 'DROP')]), ...iptables([on(8080, 'DROP')], 'ip6')]
  assert.deepEqual(viewOf(rules).ports, { ip: 80, ip6: 8080 })
  assert.equal(viewOf(iptables([on(81, 'DROP', attacker), on(80, 'DROP')]), [81, 80]).ports.ip, 80)
  assert.equal(viewOf(iptables([on(80, 'DROP')]), [8080, 80]).ports.ip, 80)
  assert.equal(viewOf([], [81, 80]).ports.ip, 81)
})

test('a rule for the container’s port that has no effect is named, until the user decides on the published port', () => {
  const missed = (...rules: readonly string[]) => viewOf(iptables(rules)).missedRule
  const [banned, allowed] = [on(80, 'DROP', attacker), on(80, 'RETURN')]
  const chain = 'DOCKER-USER'
  assert.deepEqual(missed(banned, on(8080, 'RETURN'), dropAll), { chain, text: banned, verdict: 'stop' })
  assert.deepEqual(missed(allowed, dropAll), { chain, text: allowed, verdict: 'pass' })
  for (const rules of [
    [banned],
    [banned, attacker + original('DROP'), on(8080, 'RETURN'), dropAll],
    [on(8080, 'RETURN'), on(80, 'DROP')],
    [allowed, original('RETURN'), dropAll],
    [allowed, original('DROP'), dropAll],
  ])
    assert.equal(missed(...rules), undefined, rules.join('\n'))
})

test('only the user’s own forward and input chains are read from nftables, and only their sets of ports', () => {
  const own = nftListing([
    'ip saddr @banned drop',
    'tcp dport != @web drop',
    'ip saddr . tcp dport @pairs drop',
  ])
  const others = [
    own.replace('inet wall', 'inet skep'),
    own.replace('inet wall', 'ip docker-bridges'),
    own.replace('inet wall', 'bridge wall'),
    own.replace('inet wall', 'ip filter').replace('chain forward', 'chain FORWARD'),
    own.replace('hook forward', 'hook output'),
  ]
  assert.deepEqual(findUserTables([...others, own].join('\n')), [{ family: 'inet', name: 'wall' }])
  assert.deepEqual(findPortSets(own), ['web'])
})

for (const seed of seeds(1))
  test(`both syntaxes give one port, which admits no stranger whom the published port stops (seed ${seed})`, () => {
    const random = seededRandom(seed)
    const pick = <T>(...items: readonly T[]) => items[Math.floor(random() * items.length)]
    for (let round = 0; round < 500; round++) {
      const rules = Array.from({ length: 1 + (round % 5) }, () => ({
        source: pick(undefined, undefined, 'office', 'others'),
        input: pick(undefined, undefined, 'eth0', 'wg0'),
        port: pick(undefined, 80, 80, 8080, 443),
        isNegated: random() < 0.15,
        drops: random() < 0.5,
      }))
      const ofIptables = rules.map(({ source, input, port, isNegated, drops }) =>
        [
          source && `${source === 'others' ? '! ' : ''}-s 192.0.2.0/24`,
          input && `-i ${input}`,
          port && `-p tcp -m tcp ${isNegated ? '! ' : ''}--dport ${port}`,
          `-j ${drops ? 'DROP' : 'ACCEPT'}`,
        ]
          .filter(Boolean)
          .join(' '),
      )
      const ofNft = rules.map(({ source, input, port, isNegated, drops }) =>
        [
          source && `ip saddr ${source === 'others' ? '!= ' : ''}192.0.2.0/24`,
          input && `iifname "${input}"`,
          port && `tcp dport ${isNegated ? '!= ' : ''}${port}`,
          drops ? 'drop' : 'accept',
        ]
          .filter(Boolean)
          .join(' '),
      )
      const shown = viewOf(iptables(ofIptables)).ports.ip
      assert.equal(viewOf(nft(ofNft)).ports.ip, shown, ofNft.join('\n'))
      for (const input of ['eth0', 'eth1', 'wg0']) {
        const stops = (seen: number) =>
          rules.find(
            (rule) =>
              rule.source !== 'office' &&
              (rule.input ?? input) === input &&
              (rule.port === undefined || (rule.port === seen) !== rule.isNegated),
          )?.drops === true
        assert.ok(stops(shown) || !stops(8080), [input, ...ofIptables].join('\n'))
      }
    }
  })
