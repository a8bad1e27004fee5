import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import type { Examination } from '../../../src/routes/schema/types.js'
import { hostChecks } from '../../../src/worker/doctor/checks/host.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import type { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { assertShows, commandsOf } from '../../lib/clients/page-commands.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TrafficClient } from '../../lib/network/traffic.js'
import type { Facts } from '../../../src/worker/doctor/facts.js'

type Finding = Examination['nodes'][number]['findings'][number]

/** Each test injects a fault. `skep doctor` must report it, and the fix that it suggests must work. */
suite('`skep doctor` on hosts with faults', { skip: needs('cli', 'engine', 'nftables') }, () => {
  let hosts: Hosts
  let cluster: TestCluster

  before(async () => {
    cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }], { detectAddresses: true })
    hosts = cluster.hosts
    const { docker } = cluster.node(1)
    await docker.ok('network create -d overlay app')
    await docker.ok('service create -q --name web --mode global --network app -p 8080:80 whoami')
  })
  after(() => cluster?.stop())

  /** Returns a host's findings, except those about the disk, which other tests keep busy. */
  const faultsOf = async ({ number }: Host): Promise<readonly Finding[]> => {
    const { nodes } = (
      await cluster.node(number).skepd.request('GET', '/skep/v1/doctor')
    ).json() as Examination
    const findings = nodes.flatMap(({ findings }) => findings)
    return findings.filter(
      ({ check, result }) => ['warn', 'fail'].includes(result) && !check.startsWith('disk'),
    )
  }
  const isHealthy = (host: Host) =>
    eventually(`${host.name} to be healthy`, async () => {
      assert.deepEqual(await faultsOf(host), [])
      return true
    })
  const finds = (host: Host, check: string, measured: RegExp) =>
    eventually(`${host.name} to find: ${check}`, async () => {
      const faults = await faultsOf(host)
      const found = faults.find((fault) => fault.check === check)
      assert.ok(found, JSON.stringify(faults))
      assert.match(found.measured, measured)
      return found
    })
  /** Runs the commands that a finding suggests. */
  const fix = async ({ fix }: Finding, host: Host) => {
    const commands = [...fix.matchAll(/`([^`]+)`/g)].map(([, command = '']) => command)
    assert.ok(commands.length > 0, fix)
    await host.exec('sh', '-euc', commands.join('\n'))
  }

  test('healthy hosts have no warning', async () => {
    for (const host of hosts.all) await isHealthy(host)
    const { stdout } = await skep(cluster.node(1), ['doctor', '--all'])
    assert.doesNotMatch(stdout, /^ {2}(warn|fail) {2}(?!disk)/m)
    assert.match(stdout, /^node-2: \d+ checks ok/m)
  })

  test('a manager’s port is closed', async () => {
    const [manager, worker] = [hosts.host(1), hosts.host(2)]
    manager.run('iptables -A INPUT -p tcp --dport 2377 -j DROP')
    const [example] = commandsOf('docs/reference/troubleshooting.md', 'skep doctor')
    // The counts depend on how busy the disk is.
    const varying = /\d+(?= checks ok| fail)|, \d+ (skip|warn)|\S+ at unix:\S+/g
    const [fault] = await Promise.all([
      finds(worker, 'managers', /^manager 10\.201\.0\.1:2377 .* ETIMEDOUT$/),
      eventually('the output in docs/reference/troubleshooting.md', async () => {
        const { stdout } = await skep(cluster.node(2), example.text.split(' ').slice(1))
        assertShows(example, stdout, (text) => text.replace(varying, ''))
        return true
      }),
    ])
    await fix(fault, manager)
    await isHealthy(worker)
  })

  test('the tunnel’s port is closed', async () => {
    const [one, two] = [hosts.host(1), hosts.host(2)]
    two.run('iptables -A INPUT -p udp --dport 7946 -j DROP')
    const [, named] = await Promise.all([
      finds(one, 'to nodes', /to 10\.201\.0\.2.* get no answer: UDP .* leaves through eth0$/),
      finds(two, 'to nodes', /the rule "-p udp -m udp --dport 7946 -j DROP" of chain INPUT /),
    ])
    await fix(named, two)
    await isHealthy(one)
  })

  test('an allow list with the container’s port leaves the published port closed', async (t) => {
    const host = hosts.host(1)
    t.after(() => host.run('iptables -F DOCKER-USER'))
    const allow = (match: string) => host.run(`iptables -I DOCKER-USER -i eth0 -p tcp ${match} -j RETURN`)
    const ask = () => hosts.outside.ask(host.address, 8080)
    host.run('iptables -I DOCKER-USER -i eth0 -p tcp --syn -j REJECT')
    allow('--dport 80')
    const warning = /--dport 80 .* does not open the published port 8080\/tcp/
    const found = await finds(host, 'firewall', warning)
    assert.equal(await ask(), undefined)
    await eventually('the warning', async () =>
      warning.test((await skep(cluster.node(1), ['status'])).stdout),
    )
    allow(/"(.+?)"/.exec(found.fix)?.[1] ?? assert.fail(found.fix))
    await eventually('an answer', ask)
    await isHealthy(host)
  })

  test('a deployment does not skip a program’s port in a published range, and is refused', async (t) => {
    const server = await hosts.host(2).serve(8700)
    t.after(() => server.signal('SIGKILL'))
    const file = join(hosts.host(1).dir, 'range.yaml')
    writeFileSync(file, 'services: { web: { image: whoami, ports: ["8700-8701:80"] } }')
    const { code, stderr } = await skep(cluster.node(1), ['deploy', 'range', '-c', file])
    assert.equal(code, 1, stderr)
    assert.match(stderr, /8700.*node-2|node-2.*8700/)
  })

  test('large packets are lost between hosts', async () => {
    const rule = 'chain way { type filter hook forward priority 0; meta length > 1420 drop; }'
    hosts.outside.run('nft -f -', `table bridge narrow {\n${rule}\n}\n`)
    const lost = /^packets of 1500 bytes to 10\.201\.0\.1:2377 are lost, those of 1400 arrive$/
    const fault = await finds(hosts.host(2), 'path MTU', lost)
    for (const host of hosts.all) await fix(fault, host)
    await isHealthy(hosts.host(2))
    hosts.outside.run('nft delete table bridge narrow')
    for (const host of hosts.all) host.run('ip link set dev eth0 mtu 1500')
  })

  test('a program of the data path is missing', async () => {
    const host = hosts.host(2)
    const path = (await host.exec('sh', '-c', 'command -v nft')).trim()
    host.run(`mount --bind /dev/null ${path}`)
    const { fix: way } = await finds(host, 'kernel and programs', /^programs of nftables are missing/)
    assert.match(way, /`apt-get install -y nftables && systemctl restart skepd`/)
    host.run(`umount ${path}`)
    await isHealthy(host)
  })

  test('a new network avoids the routes of the hosts, so that its containers reach a private network', async (t) => {
    const [host, { docker }] = [hosts.host(2), cluster.node(1)]
    // One address is in the subnet of the ingress network, and one in the next free subnet.
    const databases = ['10.0.0.5', '10.0.2.5']
    for (const address of databases) hosts.outside.run(`ip addr add ${address}/32 dev lo`)
    const database = new TrafficClient(hosts.outside.wrap, 'db')
    t.after(() => database.stop())
    await database.call('listen', 5432)
    const version = () => docker.ok('node inspect node-2 --format {{.Version.Index}}')
    const before = await version()
    // VPNs add routes for half of all addresses, or use a table of their own.
    const routes = ['0.0.0.0/1', '10.0.0.0/24', '10.0.2.0/23 table 52'].map((to) => `${to} via 10.201.0.254`)
    const change = (verb: string) =>
      host.run(
        'ip -batch -',
        `${routes.map((route) => `route ${verb} ${route}\n`).join('')}rule ${verb} lookup 52\n`,
      )
    change('add')
    await eventually('the node to report its routes', async () => (await version()) !== before)
    await docker.ok('network create -d overlay back')
    const where = '--constraint node.hostname==node-2 --stop-grace-period 0s --network back -p 8081:80'
    await docker.ok(`service create -q -d --name api ${where} whoami`)
    const client = await host.clientIn(
      await eventually('a task', async () => (await host.containersOf('api'))[0]),
    )
    t.after(() => client.stop())
    for (const address of databases)
      assert.equal(await client.call('request', address, 5432), 'db 10.201.0.2')
    await isHealthy(host)
    await docker.ok('service rm api')
    change('del')
  })

  test('a network of the swarm has the addresses of a network of the host', async () => {
    const host = hosts.host(2)
    host.run('ip route add 10.99.1.0/24 via 10.201.0.254')
    const { docker } = cluster.node(1)
    const start = async () => {
      const where = '--constraint node.hostname==node-2 --stop-grace-period 0s --network clash'
      await docker.ok(`service create -q -d --name clashes ${where} whoami`)
      await eventually('the service to run', async () =>
        (await docker.ok('service ls --filter name=clashes --format {{.Replicas}}')).startsWith('1/1'),
      )
    }
    await docker.ok('network create -d overlay --subnet 10.99.0.0/16 clash')
    await start()
    const clash = /^network clash \(10\.99\.0\.0\/16\) overlaps with 10\.99\.1\.0\/24 on eth0, /
    const { fix: way } = await finds(host, 'subnets', clash)
    await docker.ok('service rm clashes')
    await eventually(
      'the network to go',
      async () => (await docker.run(['network', 'rm', 'clash'])).code === 0,
    )
    const [, command = ''] = /'docker ([^']+)'/.exec(way) ?? []
    await docker.ok(command.replace('SUBNET', '10.98.0.0/16'))
    await start()
    await isHealthy(host)
  })

  test('containers of another swarm remain on the host', async () => {
    const host = hosts.host(2)
    const label = 'com.docker.swarm.node.id=formerly'
    await host.docker.ok(`create --label ${label} -v /data busybox true`)
    const volumes = await host.docker.ok('volume ls -q')
    await fix(await finds(host, 'leftovers', /^1 container of node formerly /), host)
    assert.equal(await host.docker.ok('volume ls -q'), volumes)
    await isHealthy(host)
  })

  test('the remedy for a full disk deletes no container, volume or tagged image', async () => {
    const host = hosts.host(2)
    await host.docker.ok('run --name stopped -v /data busybox touch /data/file /file')
    await host.docker.ok('commit stopped unused')
    const inventory = () =>
      Promise.all(['ps -aq', 'volume ls -q', 'images -q unused'].map((line) => host.docker.ok(line)))
    const before = await inventory()
    const space = Promise.resolve<Facts['space']>([
      { path: '/', freeBytes: 0, totalBytes: 1e9, freeInodes: 0, totalInodes: 0 },
    ])
    const findings = await hostChecks.find(({ name }) => name === 'disk space')?.examine({ space })
    await fix(findings?.[0] ?? assert.fail('no finding'), host)
    assert.deepEqual(await inventory(), before)
  })

  test('the engine itself is in swarm mode', async () => {
    const host = hosts.host(2)
    await host.docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:2399')
    const finding = await finds(host, 'engine swarm mode', /^the engine itself is in a swarm, /)
    // The finding offers two ways. The tests of migration take the first.
    const [takeOver = '', giveUp = ''] = finding.fix.split('To give it up:')
    assert.match(takeOver, /`skep migrate --check`/)
    await fix({ ...finding, fix: giveUp }, host)
    await isHealthy(host)
  })

  test('a program uses the port that a promoted node needs', async () => {
    const host = hosts.host(2)
    const listener = await host.serve(2377)
    await fix(await finds(host, 'cluster port', /^perl \(process \d+\) uses TCP port 2377/), host)
    await listener.exit()
    await isHealthy(host)
  })

  test('the engine does not respond', async () => {
    const host = hosts.host(2)
    await host.killEngine()
    const { fix: way } = await finds(host, 'engine', /^Docker .* does not answer: /)
    assert.match(way, /`systemctl start docker`/)
    await host.startEngine()
    await isHealthy(host)
  })
})
