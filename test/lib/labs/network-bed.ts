import assert from 'node:assert/strict'
import { TestCluster } from '../cluster/cluster.js'
import type { CliResult, DockerCli } from '../clients/docker-cli.js'
import { eventually } from '../eventually.js'
import type { Host, HostOptions } from '../hosts/host.js'
import type { Hosts } from '../hosts/hosts.js'
import { skep } from '../clients/skep-cli.js'
import type { Skepd } from '../cluster/skepd.js'
import { TrafficClient } from '../network/traffic.js'

/** The address at which the Docker hosts accept a registry without TLS. It is on the machine outside the swarm. */
export const outsideRegistry = '10.201.0.254:5000'

/** A swarm of three hosts with different engines, with helpers for network tests. Host 1 is a manager. */
export class NetworkBed {
  readonly hosts: Hosts
  /** The docker CLI, connected to the manager. */
  readonly manager: DockerCli
  /** A client outside the swarm. */
  readonly outside: TrafficClient
  readonly #cluster: TestCluster
  readonly #clients = new Map<string, Promise<TrafficClient>>()

  private constructor(cluster: TestCluster) {
    this.hosts = cluster.hosts
    this.#cluster = cluster
    this.manager = cluster.node(1).docker
    this.outside = new TrafficClient(this.hosts.outside.wrap)
  }

  /** @param role the role of hosts 2 and 3. */
  static async create(
    role: 'worker' | 'manager' = 'worker',
    { secondHasDisk = false } = {},
  ): Promise<NetworkBed> {
    const insecure = ['--insecure-registry', outsideRegistry]
    const hosts: readonly HostOptions[] = [
      // This engine needs `--ip6tables` for IPv6 traffic from containers in its own networks.
      { engine: 'docker-20', args: ['--experimental', '--ip6tables', ...insecure] },
      { engine: 'docker', args: insecure, hasDisk: secondHasDisk },
      { engine: 'podman' },
    ]
    const managers = role === 'manager' ? hosts.length : 1
    return new NetworkBed(await TestCluster.swarm(hosts, { managers, detectAddresses: true }))
  }

  /** Returns the docker CLI for a host's node. */
  at(host: Host): DockerCli {
    return this.#cluster.node(host.number).docker
  }

  /** Runs the `skep` CLI at the node of a host. */
  skep(host: Host, ...args: readonly string[]): Promise<CliResult> {
    return skep(this.#cluster.node(host.number), args)
  }

  /** The daemon of a host. */
  skepd(host: Host): Skepd {
    return this.#cluster.node(host.number).skepd
  }

  /** Waits for a running container of the service on `host`, and returns its short ID. */
  taskOf(service: string, host: Host): Promise<string> {
    return eventually(`a task of ${service} on ${host.name}`, async () =>
      (await host.containersOf(service))[0]?.slice(0, 12),
    )
  }

  /** Returns a client in a container's network namespace. Repeated calls return the same client. */
  clientIn(container: string, host: Host): Promise<TrafficClient> {
    const key = `${host.name} ${container}`
    const client = this.#clients.get(key) ?? host.clientIn(container)
    this.#clients.set(key, client)
    return client
  }

  /** Waits until one task per host responds through a port of `host`. */
  async balances(host: Host, port: number): Promise<void> {
    await eventually(`every task at port ${port} of ${host.name}`, async () => {
      const responses = await Promise.all(this.hosts.all.map(() => this.outside.ask(host.address, port)))
      return !responses.includes(undefined) && new Set(responses).size === responses.length
    })
  }

  /** Runs `nslookup` in a container, and returns the results for each name or address. */
  async lookUp(container: string, host: Host, names: readonly string[]): Promise<readonly string[][]> {
    const script = 'for name; do nslookup "$name" 2>&1; echo end; done'
    const output = await host.shellIn(container, script, ...names)
    return output.split(/^end$/m).slice(0, names.length).map(recordsIn)
  }

  /**
   * Resolves names in a container, and connects to port 80 of each address.
   * @returns the sorted host names that respond, by name. `nothing` stands for an address that does not respond.
   */
  async whoIs(container: string, host: Host, names: readonly string[]): Promise<Record<string, string>> {
    const client = await this.clientIn(container, host)
    const found = await this.lookUp(container, host, names)
    const asked = names.map(async (name, at) => {
      const responses = (found[at] ?? []).map((address) => client.ask(address, 80, 'tcp', 5000))
      const hostnames = (await Promise.all(responses)).map((response) => response?.split(' ')[0] ?? 'nothing')
      return [name, hostnames.sort().join(' ')] as const
    })
    return Object.fromEntries(await Promise.all(asked))
  }

  /** Waits until `whoIs` returns `desired`, because nodes learn of new containers at different times. */
  async finds(container: string, host: Host, desired: Readonly<Record<string, string>>): Promise<void> {
    await eventually(`the right names in ${container} on ${host.name}`, async () => {
      assert.deepEqual(await this.whoIs(container, host, Object.keys(desired)), desired)
      return true
    })
  }

  async stop(): Promise<void> {
    await this.outside.stop()
    for (const client of this.#clients.values()) await (await client).stop()
    await this.#cluster.stop()
  }
}

/** Returns the sorted addresses and names in `nslookup` output, whose first address is the DNS server's. */
function recordsIn(text: string): string[] {
  const lines = [...text.matchAll(/^Address:\s+(\S+)$|\bname = (\S+)$/gm)]
  return lines
    .slice(1)
    .map(([, address, name]) => address ?? name ?? '')
    .sort()
}
