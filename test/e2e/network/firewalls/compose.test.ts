// The same file runs under Compose and Skep on one host, and the host's firewall must treat their ports alike.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { runProgram, skep } from '../../../lib/clients/skep-cli.js'
import { TestCluster } from '../../../lib/cluster/cluster.js'
import { dockerUsesNftables } from '../../../lib/engines/current-docker.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import { condaProgram } from '../../../lib/images/packages.js'
import { needs } from '../../../lib/needs.js'
import { TrafficClient } from '../../../lib/network/traffic.js'

/** Each tool publishes the container's port 80 twice, at this number and at the next. */
const published = { compose: 9080, skep: 8080 }
const client = '10.201.0.254'

/** Rules in the syntax of iptables and of nft, and which of each tool's ports stay open. */
type Scene = readonly [iptables: readonly string[], nft: readonly string[], open: string, ofCompose?: string]

const all = 'first second udp'
const scenes: Readonly<Record<string, Scene>> = {
  'no rule': [[], [], all],
  'a drop of the container’s port': [['-p tcp --dport 80 -j DROP'], ['tcp dport 80 drop'], 'udp'],
  'a drop for UDP': [['-p udp --dport 80 -j DROP'], ['udp dport 80 drop'], 'first second'],
  'a rejected range': [['-p tcp --dport 1:1024 -j REJECT'], ['tcp dport 1-1024 reject'], 'udp'],
  'an allow list with the client': [
    [`-s ${client} -p tcp --dport 80 -j RETURN`, '-p tcp --dport 80 -j DROP'],
    [`ip saddr ${client} tcp dport 80 accept`, 'tcp dport 80 drop'],
    all,
  ],
  'an allow list without the client': [
    ['-i wg0 -j RETURN', '-s 192.0.2.1 -p tcp --dport 80 -j RETURN', '-p tcp --dport 80 -j DROP'],
    ['iifname "wg0" accept', 'ip saddr 192.0.2.1 tcp dport 80 accept', 'tcp dport 80 drop'],
    'udp',
  ],
  'a drop of the original port': [
    [8080, 9080].map((port) => `-p tcp -m conntrack --ctorigdstport ${port} -j DROP`),
    ['meta l4proto tcp ct original proto-dst { 8080, 9080 } drop'],
    'second udp',
  ],
  'a drop of the published port, as in Docker’s swarm': [
    ['-p tcp -m multiport --dports 8080,9080 -j DROP'],
    ['tcp dport { 8080, 9080 } drop'],
    'second udp',
    all,
  ],
  'an allow list of published ports, as in Docker’s swarm': [
    ['-p tcp -m multiport --dports 8080,9080 -j RETURN', '-i eth0 -j DROP'],
    ['tcp dport { 8080, 9080 } accept', 'iifname "eth0" drop'],
    'first',
    '',
  ],
  'an allow list of the container’s port, which opens nothing in Docker’s swarm': [
    ['-p tcp --dport 80 -j RETURN', '-i eth0 -j DROP'],
    ['tcp dport 80 accept', 'iifname "eth0" drop'],
    '',
    'first second',
  ],
}

suite('the host’s firewall, beside Compose', { skip: needs('cli', 'engine', 'nftables', 'conda') }, () => {
  let cluster: TestCluster
  let host: Host
  let outside: TrafficClient

  before(async () => {
    const compose = condaProgram('docker-compose', '2.40')
    cluster = await TestCluster.swarm([{ engine: 'docker' }])
    host = cluster.hosts.host(1)
    outside = new TrafficClient(cluster.hosts.outside.wrap)
    const write = (port: number) => {
      const service = (...ports: string[]) => ({ image: 'whoami', pull_policy: 'never', ports })
      const services = { one: service(`${port}:80`, `${port}:80/udp`), two: service(`${port + 1}:80`) }
      const file = join(host.dir, `${port}.yaml`)
      writeFileSync(file, JSON.stringify({ services }))
      return file
    }
    const results = await Promise.all([
      runProgram(compose, ['-p', 'compose', '-f', write(published.compose), 'up', '-d'], {
        DOCKER_HOST: `unix://${host.socketPath}`,
      }),
      skep(cluster.node(1), ['deploy', 'skep', '--detach', '-c', write(published.skep)]),
    ])
    for (const { code, stderr } of results) assert.equal(code, 0, stderr)
  })
  after(async () => {
    await outside?.stop()
    await cluster?.stop()
  })

  async function listOpen(port: number): Promise<string> {
    const ask = (number: number, protocol: 'tcp' | 'udp') => outside.ask(host.address, number, protocol, 300)
    const answers = await Promise.all([ask(port, 'tcp'), ask(port + 1, 'tcp'), ask(port, 'udp')])
    return all
      .split(' ')
      .filter((_, at) => answers[at] !== undefined)
      .join(' ')
  }
  const expect = (ofSkep: string, ofCompose: string) =>
    eventually('the rules to apply', async () => {
      const open = await Promise.all([listOpen(published.skep), listOpen(published.compose)])
      assert.deepEqual(open, [ofSkep, ofCompose])
      return true
    })

  function loadIptables(rules: readonly string[]): void {
    const lines = ['*filter', ':DOCKER-USER - [0:0]', ...rules.map((rule) => `-A DOCKER-USER ${rule}`)]
    host.run('iptables-restore --noflush', [...lines, 'COMMIT', ''].join('\n'))
  }
  function loadNftables(rules: readonly string[]): void {
    const chain = ['chain forward {', 'type filter hook forward priority -1', ...rules, '}']
    host.run(
      'nft -f -',
      ['table inet wall', 'flush table inet wall', 'table inet wall {', ...chain, '}', ''].join('\n'),
    )
  }

  for (const [name, [iptables, nft, open, ofCompose = open]] of Object.entries(scenes))
    test(name, async () => {
      // Docker's nftables backend has no DOCKER-USER.
      const [load, rules] = dockerUsesNftables() ? [loadNftables, nft] : [loadIptables, iptables]
      load([])
      await expect(all, all)
      load(rules)
      await expect(open, ofCompose)
    })
})
