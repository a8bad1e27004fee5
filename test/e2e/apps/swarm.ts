import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { parse } from 'yaml'
import { importAppImage, type AppImage } from '../../lib/images/app-images.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import type { DockerCli } from '../../lib/clients/docker-cli.js'
import type { EngineKind } from '../../lib/engines/engine-command.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import type { Skepd } from '../../lib/cluster/skepd.js'
import { Shell } from './shell.js'

export const stacksDirectory = join(process.cwd(), 'test/e2e/apps/stacks')

/** A name that only the hosts' DNS server knows. */
export const outsideRecord = { name: 'mail.example.org', address: '192.0.2.25' }

export interface AppSwarmOptions {
  /** `docker`: the engines' own swarm mode. */
  readonly orchestrator: 'skep' | 'docker'
  /** The engine of each host. */
  readonly engines: readonly EngineKind[]
  /** The number of managers, which run on the first hosts. */
  readonly managers: number
}

/** A swarm of Skep or of Docker, with the attachable network `proxy`. The node label `rack` is the host's number. */
export class AppSwarm {
  readonly hosts: Hosts
  /** A client that is not part of the swarm. */
  readonly outside: Shell
  readonly #options: AppSwarmOptions
  #cluster: TestCluster | undefined

  private constructor(hosts: Hosts, options: AppSwarmOptions) {
    this.hosts = hosts
    this.outside = Shell.on(hosts.outside)
    this.#options = options
  }

  static async create(options: AppSwarmOptions): Promise<AppSwarm> {
    const swarm = new AppSwarm(await Hosts.create(options.engines.map((engine) => ({ engine }))), options)
    try {
      swarm.#startDns()
      await swarm.#startDaemons()
      await swarm.#bootstrap()
      return swarm
    } catch (error) {
      await swarm.stop()
      throw error
    }
  }

  /** The docker CLI, connected to the first manager. */
  get manager(): DockerCli {
    return this.#cli(this.hosts.host(1))
  }

  /** The skepd of each host. Empty in Docker's swarm. */
  get daemons(): readonly Skepd[] {
    return this.#cluster?.nodes.map(({ skepd }) => skepd) ?? []
  }

  /** Whether virtual IPs and the routing mesh work. Docker needs IPVS for them, which not every kernel has. */
  get hasLoadBalancer(): boolean {
    return this.#options.orchestrator === 'skep'
  }

  /** The DOCKER_HOST of a user on this host. */
  dockerHost(host: Host): string {
    return this.#cluster?.node(host.number).skepd.host ?? `unix://${host.socketPath}`
  }

  /** Imports an image on the first `count` hosts, or on all. */
  async importImage(image: AppImage, count?: number): Promise<void> {
    await Promise.all(this.hosts.all.slice(0, count).map((host) => importAppImage(host.socketPath, image)))
  }

  async deploy(stack: string): Promise<void> {
    const file = join(stacksDirectory, stack, 'stack.yml')
    const files = ['-c', file]
    if (!this.hasLoadBalancer) {
      const override = join(this.manager.config, `${stack}.yml`)
      writeFileSync(override, withoutLoadBalancer(readFileSync(file, 'utf8')))
      files.push('-c', override)
    }
    const { code, stderr } = await this.manager.run([
      'stack',
      'deploy',
      '--resolve-image=never',
      ...files,
      stack,
    ])
    assert.equal(code, 0, stderr)
  }

  /** Waits until a service has `count` containers. @returns a shell in each, in the order of the hosts. */
  tasks(service: string, count: number): Promise<readonly Shell[]> {
    return eventually(`${count} containers of ${service}`, async () => {
      const found = await this.#containers(service)
      return found.length === count && found.map(({ host, name }) => Shell.inContainer(host, name))
    })
  }

  /** A shell in the only container of a service. */
  async task(service: string): Promise<Shell> {
    const [shell] = await this.tasks(service, 1)
    assert.ok(shell)
    return shell
  }

  /** The URL of a published port on each host that must serve it. Call it when the service runs. */
  async urls(service: string, port: number): Promise<readonly string[]> {
    const hosts = this.hasLoadBalancer
      ? this.hosts.all
      : (await this.#containers(service)).map(({ host }) => host)
    assert.notEqual(hosts.length, 0)
    return hosts.map(({ address }) => `http://${address}:${port}`)
  }

  async stop(): Promise<void> {
    await this.#cluster?.stop()
    await this.hosts.stop()
  }

  #startDns(): void {
    const record = `--host-record=${outsideRecord.name},${outsideRecord.address}`
    const flags = ['--no-daemon', '--conf-file=/dev/null', '--no-resolv', '--no-hosts', '--local=/#/', record]
    this.hosts.outside.spawn('dnsmasq', 'dnsmasq', flags)
    for (const host of this.hosts.all)
      writeFileSync(host.path('/run/resolv.conf'), 'nameserver 10.201.0.254\n')
  }

  async #startDaemons(): Promise<void> {
    await this.hosts.startEngines()
    if (this.#options.orchestrator === 'skep') this.#cluster = await TestCluster.start(this.hosts.all)
  }

  async #bootstrap(): Promise<void> {
    const { address } = this.hosts.host(1)
    await this.manager.ok(`swarm init --advertise-addr ${address}`)
    for (const host of this.hosts.all.slice(1)) {
      const role = host.number <= this.#options.managers ? 'manager' : 'worker'
      const token = await this.manager.ok(`swarm join-token -q ${role}`)
      await this.#cli(host).ok(`swarm join --token ${token.trim()} ${address}:2377`)
    }
    for (const host of this.hosts.all) {
      const id = await this.#cli(host).ok('info --format {{.Swarm.NodeID}}')
      // Retry, because the update can conflict with the node's first status reports.
      await eventually('the label', () =>
        this.manager.ok(`node update --label-add rack=${host.number} ${id.trim()}`),
      )
    }
    await this.manager.ok('network create --driver overlay --attachable proxy')
  }

  #cli(host: Host): DockerCli {
    return this.#cluster?.node(host.number).docker ?? host.docker
  }

  async #containers(service: string): Promise<{ host: Host; name: string }[]> {
    const filters = encodeURIComponent(
      JSON.stringify({ label: [`com.docker.swarm.service.name=${service}`] }),
    )
    const lists = this.hosts.all.map(async (host) => {
      const { text } = await host.request('GET', `/containers/json?filters=${filters}`)
      return (JSON.parse(text) as { Names: [string] }[]).map(({ Names }) => ({
        host,
        name: Names[0].slice(1),
      }))
    })
    return (await Promise.all(lists)).flat()
  }
}

/** An override file that replaces virtual IPs by DNS round robin, and the routing mesh by ports in host mode. */
function withoutLoadBalancer(stack: string): string {
  const { version, services } = parse(stack) as {
    version: string
    services: Record<string, { ports?: string[] }>
  }
  const overrides = Object.entries(services).map(([name, service]) => {
    const ports = service.ports?.map((port) => {
      const [published, target] = port.split(':').map(Number)
      return { published, target, mode: 'host' }
    })
    return [name, { ports, deploy: { endpoint_mode: 'dnsrr' } }] as const
  })
  return JSON.stringify({ version, services: Object.fromEntries(overrides) })
}
