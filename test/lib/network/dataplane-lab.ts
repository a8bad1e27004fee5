import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { getNamespaceName } from '../../../src/worker/dataplane/interface.js'
import type { LocalEndpoint } from '../../../src/worker/dataplane/local-endpoint.js'
import type {
  DataPathEndpoint,
  DataPathNode,
  DataPathService,
  NetworkTables,
} from '../../../src/model/networks/data-path.js'
import { CallProcess } from '../hosts/call-process.js'
import type { DataPathCalls } from './dataplane-process.js'
import { Hosts } from '../hosts/hosts.js'
import { dualStackNetwork, service as aService } from '../fakes/network-tables.js'
import { TrafficClient } from './traffic.js'

const module = (name: string) => fileURLToPath(new URL(`./${name}.js`, import.meta.url))

export const network = dualStackNetwork

export const service = aService('web', ['10.0.2.2', 'fd00:2::2'])

/**
 * Hosts with a real data path, each in its own network namespace. Containers are namespaces with a veth pair, attached
 * as an engine's plugin would do it. Needs `nftables`.
 */
export class DataPathLab {
  readonly hosts: CallProcess<DataPathCalls>[]
  readonly #machines: Hosts
  readonly #directory: string
  readonly #traffic: TrafficClient[] = []

  private constructor(machines: Hosts, directory: string) {
    this.#machines = machines
    this.#directory = directory
    this.hosts = machines.all.map(({ number }) => this.#start(number))
  }

  /** @param withTimers lets the data paths react to the kernel's notifications. */
  static async create(count: number, withTimers = false): Promise<DataPathLab> {
    const machines = await Hosts.create(Array.from({ length: count }, () => ({})))
    const lab = new DataPathLab(machines, mkdtempSync(join(tmpdir(), 'skep-dataplane-')))
    try {
      const problems = await Promise.all(lab.hosts.map((host) => host.call('open', withTimers)))
      assert.deepEqual(
        problems,
        problems.map(() => undefined),
      )
      return lab
    } catch (error) {
      await lab.stop()
      throw error
    }
  }

  /** Starts a second data path process for a host, without opening it. */
  second(host: number): CallProcess<DataPathCalls> {
    return this.#start(host)
  }

  /** Kills a host's data path process, and starts a new one without opening it. */
  async restart(host: number): Promise<CallProcess<DataPathCalls>> {
    await this.hosts[host - 1]?.kill()
    const started = this.#start(host)
    this.hosts[host - 1] = started
    return started
  }

  run(host: number, line: string, input?: string): string {
    return this.#machines.host(host).run(line, input)
  }

  get nodes(): ReadonlyMap<string, DataPathNode> {
    return new Map(
      this.#machines.all.map(({ number, address }) => {
        const id = `node${number}`
        return [id, { id, index: number, addr: address }]
      }),
    )
  }

  /** Returns the tables of one network with one service, `web`, which has the given endpoints. */
  tables(host: number, endpoints: readonly DataPathEndpoint[], service: DataPathService): NetworkTables {
    return {
      nodeId: `node${host}`,
      port: 4789,
      nodes: this.nodes,
      networks: new Map([
        [
          network.id,
          {
            network,
            endpoints: new Map(endpoints.map((endpoint) => [endpoint.id, endpoint])),
            services: new Map([[service.id, service]]),
          },
        ],
      ]),
    }
  }

  async setTables(
    endpoints: readonly DataPathEndpoint[],
    changed: Partial<DataPathService> = {},
  ): Promise<void> {
    await Promise.all(
      this.hosts.map((host, index) =>
        host.call('setTables', this.tables(index + 1, endpoints, { ...service, ...changed })),
      ),
    )
  }

  /** Like `setTables`, but also passes on which routers each host's containers use, as the managers do. */
  async shareRouters(endpoints: readonly DataPathEndpoint[]): Promise<void> {
    const reports = await Promise.all(this.hosts.map((host) => host.call('description')))
    const nodes = new Map(
      [...this.nodes].map(([id, node], at) => [
        id,
        { ...node, routerClients: reports[at]?.routerClients ?? [] },
      ]),
    )
    await Promise.all(
      this.hosts.map((host, at) =>
        host.call('setTables', { ...this.tables(at + 1, endpoints, service), nodes }),
      ),
    )
  }

  /**
   * Creates a container with the addresses 10.0.2.`last` and fd00:2::`last`, which runs `traffic-process`.
   * @param task gives it the interface and the routes of a task, with these settings. That needs a gateway network.
   */
  async container(host: number, last: number, task?: Partial<LocalEndpoint>): Promise<TrafficClient> {
    const device = `${task === undefined ? 'vo' : 'sko'}${last}`
    const name = `c${last}`
    const addresses = [`10.0.2.${last}`, `fd00:2::${last}`]
    const mac = `02:42:0a:00:02:${last.toString(16).padStart(2, '0')}`
    const outside = getNamespaceName(network.id)
    this.run(host, `ip netns add ${name}`)
    this.run(
      host,
      `ip -n ${outside} link add ${device} mtu 1450 type veth peer name eth0 mtu 1450 address ${mac} netns ${name}`,
    )
    const inside = [
      'link set lo up',
      'link set eth0 up',
      `addr add ${addresses[0]}/${task === undefined ? 32 : 24} dev eth0`,
      `addr add ${addresses[1]}/128 dev eth0 nodad`,
      'route add 10.0.2.1/32 dev eth0 scope link',
      ...(task === undefined ? ['10.0.2.0/24'] : ['10.0.2.0/25', '10.0.2.128/25', 'default']).map(
        (destination) => `route add ${destination} via 10.0.2.1 dev eth0`,
      ),
      'route add fd00:2::1/128 dev eth0',
      'route add fd00:2::/64 via fd00:2::1 dev eth0',
    ]
    this.run(host, `ip -n ${name} -batch -`, `${inside.join('\n')}\n`)
    await this.hosts[host - 1]?.call(
      'attach',
      {
        id: name,
        networkId: network.id,
        sandbox: `/run/netns/${name}`,
        device,
        mac,
        addresses,
        ...task,
      },
      task !== undefined,
    )
    const { wrap } = this.#machines.host(host)
    return this.#startTraffic(
      (command, ...args) => wrap('nsenter', `--net=/run/netns/${name}`, command, ...args),
      name,
    )
  }

  /** Runs `traffic-process` on a host, or on the machine in its LAN that has the address 10.201.0.254. */
  traffic(place: number | 'outside'): TrafficClient {
    const { wrap } = place === 'outside' ? this.#machines.outside : this.#machines.host(place)
    return this.#startTraffic(wrap, place === 'outside' ? place : 'host')
  }

  #startTraffic(...args: ConstructorParameters<typeof TrafficClient>): TrafficClient {
    const traffic = new TrafficClient(...args)
    this.#traffic.push(traffic)
    return traffic
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#traffic, ...this.hosts].map((process) => process.kill()))
    await this.#machines.stop()
    rmSync(this.#directory, { recursive: true })
  }

  #start(host: number): CallProcess<DataPathCalls> {
    const directory = join(this.#directory, String(host))
    mkdirSync(directory, { recursive: true })
    return new CallProcess(this.#machines.host(host).wrap, module('dataplane-process'), directory)
  }
}

/** Returns the endpoint of `container(host, last)`, as managers would send it. */
export function endpoint(host: number, last: number, serving = true): DataPathEndpoint {
  return {
    id: `task${last}`,
    nodeId: `node${host}`,
    serviceId: service.id,
    addresses: [`10.0.2.${last}`, `fd00:2::${last}`],
    names: [],
    serving,
  }
}
