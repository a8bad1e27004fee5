// dnsmasq with `ipv4_address`, in a private subnet and in a macvlan. Compose runs the same file beside the swarm.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { runProgram, skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { importArchive } from '../../lib/images/busybox.js'
import { cachedRoot } from '../../lib/images/image.js'
import { condaProgram } from '../../lib/images/packages.js'
import { findProgram, needs } from '../../lib/needs.js'

/**
 * The two projects differ only in their addresses. Skep's server has the first one that an allocator would give away.
 * Compose reserves none, so its client could take that one.
 */
const addresses = {
  skep: { inner: '172.28.0', fixed: '172.28.0.2', lan: '192.168.77' },
  compose: { inner: '172.29.0', fixed: '172.29.0.53', lan: '192.168.78' },
}
/** A LAN that has only the first host. */
const otherLan = '192.168.79'
type Tool = keyof typeof addresses
const tools = ['skep', 'compose'] as const

/** Both servers resolve `release.test` to 192.0.2.RELEASE. Release 0 crashes. */
function buildProject(tool: Tool, release: number, constraints: readonly string[]) {
  const { inner, fixed, lan } = addresses[tool]
  const flaw = release === 0 ? ' --no-such-flag' : ''
  const dnsmasq = {
    image: 'dnsmasq',
    restart: 'unless-stopped',
    command: `dnsmasq -d -R -u root -g root --pid-file= --host-record=release.test,192.0.2.${release}${flaw}`,
  }
  return {
    services: {
      client: {
        image: 'whoami',
        restart: 'unless-stopped',
        dns: [fixed],
        networks: ['inner'],
        deploy: { mode: 'global' },
      },
      dns: {
        ...dnsmasq,
        networks: { inner: { ipv4_address: fixed } },
        deploy: { placement: { constraints } },
      },
      pihole: { ...dnsmasq, ports: ['53:53/udp'], networks: { lan: { ipv4_address: `${lan}.53` } } },
    },
    networks: {
      inner: { ipam: { config: [{ subnet: `${inner}.0/24` }] } },
      lan: {
        driver: 'macvlan',
        driver_opts: { parent: 'eth0' },
        ipam: { config: [{ subnet: `${lan}.0/24` }] },
      },
    },
  }
}

/** Only the hosts with Docker are in the swarm's LAN, although all have an `eth0`. */
async function joinLan(host: Host): Promise<void> {
  if (host.number === 1) await host.exec('ip', 'addr', 'add', `${otherLan}.11/24`, 'dev', 'eth0')
  if (host.number < 3)
    await host.exec('ip', 'addr', 'add', `${addresses.skep.lan}.${10 + host.number}/24`, 'dev', 'eth0')
}

interface Inspected {
  readonly State: { readonly Running: boolean; readonly StartedAt: string; readonly FinishedAt: string }
}

test(
  'a DNS server keeps its fixed address',
  { skip: needs('cli', 'engine', 'podman', 'conda', 'dnsmasq') },
  async (t) => {
    const cluster = await TestCluster.swarm(
      [{ engine: 'docker' }, { engine: 'docker-20' }, { engine: 'podman' }],
      {
        async prepare({ all, outside }) {
          const archive = cachedRoot('dnsmasq', [], (root) =>
            root.add(findProgram('dnsmasq') ?? '', '/bin/dnsmasq'),
          )
          for (const host of all) {
            await importArchive(host.socketPath, archive, 'dnsmasq:latest', [])
            await joinLan(host)
          }
          for (const lan of [addresses.skep.lan, addresses.compose.lan, otherLan])
            await outside.exec('ip', 'addr', 'add', `${lan}.1/24`, 'dev', 'br0')
        },
      },
    )
    t.after(() => cluster.stop())
    const { hosts } = cluster
    const { docker } = cluster.node(1)
    const first = hosts.host(1)
    await docker.ok('swarm update --task-history-limit 100')

    async function deploy(tool: Tool, release: number, constraints: readonly string[] = [], exit = 0) {
      const file = join(first.dir, `${tool}.yaml`)
      writeFileSync(file, JSON.stringify(buildProject(tool, release, constraints)))
      const env = { DOCKER_HOST: first.engineUrl ?? '', DOCKER_CONFIG: first.docker.config }
      const { code, stdout, stderr } = await (tool === 'skep'
        ? skep(cluster.node(1), ['deploy', '-c', file, 'skep'])
        : runProgram(condaProgram('docker-compose', '2.40'), ['-f', file, '-p', 'compose', 'up', '-d'], env))
      assert.equal(code, exit, stdout + stderr)
    }

    /** Lists the running containers of a service on these hosts. */
    async function find(tool: Tool, service: string, among = hosts.all) {
      const found: { host: Host; id: string }[] = []
      for (const host of among) {
        const ids = await (tool === 'skep'
          ? host.containersOf(`skep_${service}`)
          : host.docker.ok(`ps -q --filter name=compose-${service}`).then((text) => text.match(/\w+/g) ?? []))
        for (const id of ids) found.push({ host, id })
      }
      return found
    }

    const lookUp = (name: string, server = '') =>
      `busybox timeout 2 busybox nslookup -type=a ${name} ${server}`

    /** Waits until all clients get this release's answers, and see the fixed address. @returns the host of `dns`. */
    function serves(
      tool: Tool,
      release: number,
      among = tool === 'skep' ? hosts.all : [first],
    ): Promise<Host> {
      const { fixed, lan } = addresses[tool]
      const answer = new RegExp(`192\\.0\\.2\\.${release}\\n`)
      return eventually(`release ${release} under ${tool}`, async () => {
        const [[server, ...others], clients] = [
          await find(tool, 'dns', among),
          await find(tool, 'client', among),
        ]
        assert.ok(server !== undefined && others.length === 0 && clients.length === among.length)
        for (const { host, id } of clients) {
          assert.match(await host.shellIn(id, lookUp('release.test.')), answer)
          assert.match(await host.shellIn(id, lookUp('dns.')), new RegExp(` ${fixed}\\n`))
        }
        const source = await server.host.shellIn(server.id, 'timeout 2 nc client 80 </dev/null')
        assert.equal(source.trim().split(' ')[1], fixed)
        assert.match(await hosts.outside.exec('sh', '-c', lookUp('release.test.', `${lan}.53`)), answer)
        return server.host
      })
    }

    /** Checks that each container of the swarm's servers has ended before the next one started. All hosts have one clock. */
    async function assertNoOverlap(): Promise<void> {
      for (const service of ['dns', 'pihole']) {
        const lives: { from: number; to: number }[] = []
        for (const host of hosts.all) {
          const ids = await host.docker.ok(
            `ps -aq --filter label=com.docker.swarm.service.name=skep_${service}`,
          )
          for (const id of ids.match(/\w+/g) ?? []) {
            const { State } = (await host.request('GET', `/containers/${id}/json`)).json() as Inspected
            const from = Date.parse(State.StartedAt)
            if (from > 0) lives.push({ from, to: State.Running ? Infinity : Date.parse(State.FinishedAt) })
          }
        }
        lives.sort((a, b) => a.from - b.from)
        assert.ok(lives.length > 1)
        for (const [at, { to }] of lives.entries())
          assert.ok(to <= (lives[at + 1]?.from ?? Infinity), `${service}: ${JSON.stringify(lives)}`)
      }
    }

    const without = (host: Host) => hosts.all.filter((other) => other !== host)
    const setAvailability = ({ number }: Host, availability: string) =>
      docker.ok(`node update --availability ${availability} node-${number}`)

    /** Each step builds on the one before, so a failure ends the test. */
    let hasFailed = false
    const step = (name: string, run: () => Promise<void>) =>
      t.test(name, { skip: hasFailed }, async () => {
        hasFailed = true
        await run()
        hasFailed = false
      })

    await step('through an update', async () => {
      for (const release of [1, 2]) {
        for (const tool of tools) {
          await deploy(tool, release)
          await serves(tool, release)
        }
      }
      await assertNoOverlap()
    })

    await step('in a macvlan that was configured by hand', async () => {
      const config = `--subnet ${otherLan}.0/24 --ip-range ${otherLan}.208/28 -o parent=eth0`
      await docker.ok(`network create --config-only ${config} lan-config`)
      await docker.ok('network create --driver macvlan --scope swarm --config-from lan-config lan')
      const flags = `--no-resolve-image --name by-hand --network lan --label skep.ip=lan=${otherLan}.53`
      await docker.ok(`service create -d ${flags} whoami`)
      await eventually('an answer', () => hosts.outside.ask(`${otherLan}.53`, 80))
      assert.equal(await docker.ok('service ps --format {{.Node}} by-hand'), 'node-1\n')
      await docker.ok('service rm by-hand')
    })

    await step('through a failed update, which takes it down under Compose', async () => {
      await deploy('skep', 0, [], 2)
      await serves('skep', 2)
      await deploy('compose', 0)
      await assert.rejects(
        hosts.outside.exec('sh', '-c', lookUp('release.test.', `${addresses.compose.lan}.53`)),
      )
      await deploy('compose', 2)
      await assertNoOverlap()
    })

    await step('through an update and a crash on each engine', async () => {
      for (const host of hosts.all) {
        for (const release of [3, 2]) {
          await deploy('skep', release, [`node.hostname==node-${host.number}`])
          assert.equal(await serves('skep', release), host)
        }
        for (const { id } of await find('skep', 'dns')) await host.docker.ok(`kill ${id}`)
        await serves('skep', 2)
      }
      await deploy('skep', 2, ['node.role==worker'])
      await assertNoOverlap()
    })

    await step('through a drain', async () => {
      for (const service of ['dns', 'pihole']) {
        const { host } = (await find('skep', service))[0] ?? assert.fail(`${service} does not run`)
        await setAvailability(host, 'drain')
        await eventually('the empty node', async () => (await find('skep', service, [host])).length === 0)
        await serves('skep', 2, without(host))
        await setAvailability(host, 'active')
        await serves('skep', 2)
      }
      await assertNoOverlap()
    })

    await step('through a reboot of all hosts', async () => {
      for (const host of hosts.all) {
        await host.reboot()
        await joinLan(host)
        const { skepd } = cluster.node(host.number)
        await skepd.kill()
        await Promise.all([skepd.restart(), host.startEngine()])
      }
      for (const tool of tools) await serves(tool, 2)
      await assertNoOverlap()
    })

    const waitsForAddress = () =>
      eventually('the remedy', async () => {
        const { stdout } = await skep(cluster.node(1), ['status'])
        assert.match(
          stdout,
          /172\.28\.0\.2 in network skep_inner may still be in use on node-\d, which is down/,
        )
        return /docker .*(node update --availability drain \w+)/.exec(stdout)?.[1]
      })

    await step('on a node that is cut off', async () => {
      const host = await serves('skep', 2)
      host.cut('both')
      await waitsForAddress()
      assert.deepEqual(
        (await find('skep', 'dns')).map((container) => container.host.number),
        [host.number],
      )
      host.heal()
      await serves('skep', 2)
      await assertNoOverlap()
    })

    await step('and leaves a dead host by the remedy of skep status', async () => {
      const host = await serves('skep', 2)
      await host.reboot()
      host.unplug()
      await docker.ok(await waitsForAddress())
      await serves('skep', 2, without(host))
    })
  },
)
