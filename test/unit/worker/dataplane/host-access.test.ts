import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { parseIpSubnet } from '../../../../src/model/networks/ip.js'
import { listHostAccess, type HostAccessInput } from '../../../../src/worker/dataplane/plan/host-access.js'
import { parseIptables } from '../../../../src/worker/dataplane/user-rules/iptables-listing.js'
import { parseNftTable } from '../../../../src/worker/dataplane/user-rules/nftables-listing.js'
import { readPostgresSources } from '../../../../src/worker/dataplane/user-rules/postgres-access.js'
import { dualStackNetwork as network } from '../../../lib/fakes/network-tables.js'
import { ipv4Gateway } from '../../../lib/network/gateway.js'

const container = (last: number) => ({
  id: `e${last}`,
  networkId: network.id,
  sandbox: `s${last}`,
  device: `sko${last}`,
  mac: '',
  addresses: [`10.0.2.${last}`, `fd00:2::${last}`],
})
const route = (subnet: string, device: string, via?: string) => ({
  subnet: parseIpSubnet(subnet) ?? assert.fail(),
  device,
  isDown: false,
  ...(via !== undefined && { via }),
})
const list = (changes: Partial<HostAccessInput>) =>
  listHostAccess({
    endpoints: [{ ...container(10), isHostReachable: true }, container(11)],
    networks: new Map([[network.id, network]]),
    hostRoutes: [],
    nodeAddresses: ['192.0.2.1'],
    gateway: ipv4Gateway,
    namedSources: [],
    ...changes,
  })

test('the host reaches only the containers that allow it, and the routes through them', () => {
  const hostRoutes = [
    route('10.8.0.0/24', 'docker_gwbridge', '10.0.2.10'),
    route('10.9.0.0/24', 'docker_gwbridge', '10.0.2.11'),
    route('10.0.0.0/8', 'docker_gwbridge', '10.0.2.10'),
    route('10.7.0.0/24', 'eth0', '10.0.2.10'),
  ]
  assert.deepEqual(list({ hostRoutes }), [
    {
      networkId: network.id,
      subnet: '10.0.2.0/24',
      gateway: '10.0.2.1',
      addresses: ['10.0.2.10'],
      routes: [{ destination: '10.8.0.0/24', via: '10.0.2.10' }],
      showsAddresses: true,
      members: [],
    },
  ])
})

test("a subnet that overlaps with a route of the host, or has a node's address, gets no route", () => {
  for (const subnet of ['10.0.0.0/8', '10.0.2.0/24', '10.0.2.77/32'])
    assert.deepEqual(list({ hostRoutes: [route(subnet, 'eth0')] }), [], subnet)
  assert.deepEqual(list({ nodeAddresses: ['10.0.2.200'] }), [])
})

test("the host's own route to a network is no collision", () => {
  assert.equal(list({ hostRoutes: [route('10.0.2.0/24', 'docker_gwbridge')] }).length, 1)
})

test('an allocated subnet opens no port, and the host gets none where LANs are common', () => {
  const task = { ...container(10), fromCompose: true, gatewayAddresses: ['172.18.0.9'] } as const
  assert.deepEqual(list({ endpoints: [task] }), [])
  const subnets = [{ subnet: '10.48.0.0/20', gateway: '10.48.0.1' }]
  const [access] = list({
    endpoints: [{ ...task, addresses: ['10.48.0.5'] }],
    networks: new Map([[network.id, { ...network, subnets }]]),
  })
  assert.deepEqual(access?.addresses, [])
  assert.deepEqual(access.members, [{ address: '10.48.0.5', gatewayAddress: '172.18.0.9' }])
})

test('a firewall that expects docker_gwbridge keeps seeing it, until a rule names the network', () => {
  const cases = {
    '192.168.1.0/24': true,
    '172.16.0.0/12': false,
    '172.18.0.0/16 10.0.0.0/8': false,
    '172.18.0.0/16 10.0.2.0/24': true,
    '172.18.0.0/16 10.0.2.10': true,
  }
  for (const [sources, shows] of Object.entries(cases))
    assert.equal(list({ namedSources: sources.split(' ') })[0]?.showsAddresses, shows, sources)
})

test("only the rules for the host's own ports name sources", () => {
  const iptables = [
    '-N ufw-user-input',
    '-A INPUT -j ufw-user-input',
    '-A ufw-user-input -s 172.16.0.0/12 -p tcp -m tcp --dport 5432 -j ACCEPT',
    '-A ufw-user-input -s 203.0.113.10/32 -j DROP',
    '-A OUTPUT -s 10.1.0.0/16 -j DROP',
  ]
  const nft = `table inet wall {
\tchain input {
\t\ttype filter hook input priority filter; policy drop;
\t\ttcp dport 5432 jump database
\t}
\tchain database {
\t\tip saddr { 10.0.2.0/24, 172.18.0.0/16 } accept
\t}
}`
  const chains = [
    ...parseIptables('ip', iptables),
    ...parseNftTable({ family: 'inet', name: 'wall' }, nft, new Map()),
  ]
  assert.deepEqual(
    chains.map(({ sources }) => sources),
    [['172.16.0.0/12'], ['10.0.2.0/24', '172.18.0.0/16']],
  )
})

test("the host's pg_hba.conf names sources, and a named pipe in its place blocks nothing", async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skep-postgres-'))
  t.after(() => rmSync(root, { recursive: true }))
  const [debian, redHat] = [join(root, 'etc/postgresql/17/main'), join(root, 'var/lib/pgsql/data')]
  for (const directory of [debian, redHat]) mkdirSync(directory, { recursive: true })
  const lines = [
    'local all all peer',
    '# host all all 10.1.0.0/16 md5',
    'host all all 127.0.0.1/32 md5',
    'hostssl shop all 172.16.0.0/12 md5 # Docker',
    'host all all 10.0.2.0 255.255.254.0 md5',
  ]
  writeFileSync(join(debian, 'pg_hba.conf'), lines.join('\n'))
  execFileSync('mkfifo', [join(redHat, 'pg_hba.conf')])
  assert.deepEqual(await readPostgresSources(root), ['172.16.0.0/12', '10.0.2.0/23'])
})
