import assert from 'node:assert/strict'
import { existsSync } from 'node:fs'
import type { NetworkDiffResponse } from '../../../src/routes/schema/types.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Host, HostOptions } from '../../lib/hosts/host.js'
import type { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'

export const skip = needs('cli', 'engine', 'podman', 'nftables')
export const port = 8080

/** A manager and two workers with different engines. Each runs a task of `web`, which responds with its node's name. */
export class RecoveryBed {
  readonly hosts: Hosts
  readonly cluster: TestCluster

  private constructor(cluster: TestCluster) {
    this.hosts = cluster.hosts
    this.cluster = cluster
  }

  static async create(): Promise<RecoveryBed> {
    const hosts: readonly HostOptions[] = [
      { engine: 'docker-20', hasDisk: true },
      { engine: 'docker', args: ['--live-restore'], hasDisk: true },
      { engine: 'podman', hasDisk: true },
    ]
    const engines = ['auto', undefined, 'auto']
    const bed = new RecoveryBed(await TestCluster.swarm(hosts, { engines, detectAddresses: true }))
    try {
      await bed.deploy()
      await bed.allIsWell()
      return bed
    } catch (error) {
      await bed.stop()
      throw error
    }
  }

  async deploy(): Promise<void> {
    const { docker } = this.cluster.node(1)
    await docker.ok('network create -d overlay app')
    await docker.ok(
      `service create -q -d --name web --mode global --network app --hostname {{.Node.Hostname}} -p ${port}:80 whoami`,
    )
  }

  /** Waits until the tasks of exactly `nodes` respond through the routing mesh of each host, and by name in its task. */
  async reach(nodes: string, meshes: readonly Host[], tasks = meshes): Promise<void> {
    await eventually(`tasks of ${nodes} to be reached`, async () => {
      const reached = await Promise.all([
        ...meshes.map((host) => this.#throughMesh(host)),
        ...tasks.map(throughName),
      ])
      assert.deepEqual(
        reached,
        reached.map(() => nodes),
      )
      return true
    })
  }

  async allIsWell(): Promise<void> {
    await this.reach('node-1 node-2 node-3', this.hosts.all)
    for (const { name, skepd } of this.cluster.nodes) {
      await eventually(`no differences on ${name}`, async () => {
        const reply = await skepd.request('GET', '/skep/v1/network/diff')
        const { problem, differences } = reply.json() as NetworkDiffResponse
        assert.deepEqual({ problem, differences }, { problem: '', differences: [] })
        return true
      })
    }
  }

  /** Runs a script that breaks the network of each host, and waits until each skepd has logged and made the repair. */
  async breakAll(script: string, expected: RegExp): Promise<void> {
    const broken = this.hosts.all.map(async (host) => {
      const { skepd } = this.cluster.node(host.number)
      const from = skepd.log().length
      await host.exec('sh', '-euc', script)
      await eventually(`a repair on ${host.name}`, () => expected.test(skepd.log().slice(from)))
    })
    await Promise.all(broken)
    await this.allIsWell()
  }

  /** Reboots a host, and starts skepd before the engine. */
  async reboot(host: Host): Promise<void> {
    await host.losePower()
    const started = this.cluster.node(host.number).skepd.restart()
    await eventually('the plugin', () => existsSync(host.path('/run/docker/plugins/skep.sock')))
    await Promise.all([started, host.startEngine()])
  }

  stop(): Promise<void> {
    return this.cluster.stop()
  }

  /** Returns the nodes whose tasks respond through the routing mesh of `entry`, which balances round-robin. */
  async #throughMesh(entry: Host): Promise<string> {
    const asked = Array.from({ length: 6 }, () => this.hosts.outside.ask(entry.address, port, 'tcp', 5000))
    return nodesOf(await Promise.all(asked))
  }
}

/** Returns the nodes whose tasks respond when a task on `host` connects to its own service by name. */
async function throughName(host: Host): Promise<string> {
  const script = `address=$(nslookup web | awk '/^Address: /{print $2; exit}')
    for i in 1 2 3 4 5 6; do nc -w 5 "$address" 80 </dev/null || echo none; done`
  const [container, ...others] = await host.containersOf('web')
  assert.ok(container !== undefined && others.length === 0, `${host.name} must run one task`)
  return nodesOf((await host.shellIn(container, script)).trim().split('\n'))
}

/** Returns the node names that start the responses, such as `node-1 node-2`. A missing response adds `none`. */
function nodesOf(responses: readonly (string | undefined)[]): string {
  return [...new Set(responses.map((response) => response?.split(' ')[0] ?? 'none'))].sort().join(' ')
}
