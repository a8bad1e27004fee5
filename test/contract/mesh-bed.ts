import { gatewayRoutes } from '../../src/worker/dataplane/attach/routes.js'
import { offsetAddress, withPrefixLength, type Gateway } from '../../src/worker/dataplane/gateway.js'
import type { LocalEndpoint } from '../../src/worker/dataplane/local-endpoint.js'
import { withoutPrefix } from '../../src/model/networks/ip.js'
import type {
  DataPathEndpoint,
  DataPathNetwork,
  DataPathNode,
  DataPathService,
  NetworkTables,
} from '../../src/model/networks/data-path.js'
import { CallProcess } from '../lib/hosts/call-process.js'
import type { DataPathCalls } from '../lib/network/dataplane-process.js'
import { dualStackGateway } from '../lib/network/gateway.js'
import type { Host } from '../lib/hosts/host.js'
import { Hosts } from '../lib/hosts/hosts.js'
import type { Machine } from '../lib/hosts/machine.js'
import { TrafficClient } from '../lib/network/traffic.js'

/** The hosts and the ingress network deliberately share this subnet, because nodes must work even then. */
const ingressSubnet = '10.201.0.0/24'
export const address4 = (host: number): string => `10.201.0.${host}`
export const address6 = (host: number): string => `fd77::${host.toString(16)}`

interface Task {
  readonly id: string
  readonly host: number
  readonly serviceId: string
  readonly endpoint: LocalEndpoint
  readonly traffic: TrafficClient
}

/**
 * A test bed of hosts without an engine, plus an outside client that is also their router. Each task is a network
 * namespace with a gateway endpoint. Every host forwards only what iptables accepts, as hosts with Docker do, and
 * checks the reverse path of IPv6 packets, as firewalld does.
 */
export class MeshBed {
  /** The host number of the outside client, for `address4`. */
  readonly outside = 254
  readonly #machines: Hosts
  readonly #traffic: TrafficClient[] = []
  readonly tasks: Task[] = []
  readonly services = new Map<string, DataPathService>()
  /** IDs of the tasks that get no new connections. */
  readonly draining = new Set<string>()
  /** Other fields of the tasks' rows, by task ID. */
  readonly overrides = new Map<string, Partial<DataPathEndpoint>>()
  readonly #dataPaths: readonly CallProcess<DataPathCalls>[]
  readonly #gateways: readonly Gateway[]

  private constructor(machines: Hosts, gateways: readonly Gateway[]) {
    this.#machines = machines
    this.#gateways = gateways
    this.#dataPaths = machines.all.map(({ wrap }) => new CallProcess(wrap, dataPathModule, '/run'))
  }

  /** @param gateways the gateway network of each host. */
  static async create(gateways: readonly Gateway[]): Promise<MeshBed> {
    const bed = new MeshBed(await Hosts.create(gateways.map(() => ({}))), gateways)
    for (const host of bed.hosts) {
      for (const iptables of ['iptables', 'ip6tables']) bed.run(host, `${iptables} -P FORWARD DROP`)
      bed.run(host, 'nft -f -', strictReversePath)
    }
    await Promise.all(
      bed.hosts.map(async (host) => {
        await bed.dataPath(host).call('open')
        await bed.dataPath(host).call('openGateway', bed.#gateway(host).settings)
      }),
    )
    return bed
  }

  get hosts(): readonly number[] {
    return this.#machines.all.map(({ number }) => number)
  }

  run(host: number, line: string, input?: string): string {
    return this.#machine(host).run(line, input)
  }

  #gateway(host: number): Gateway {
    return this.#gateways[host - 1] ?? dualStackGateway
  }

  #machine(host: number): Host | Machine {
    return host === this.outside ? this.#machines.outside : this.#machines.host(host)
  }

  /** Starts a helper that runs servers and clients on a host, or in one of its network namespaces. */
  traffic(host: number, name: string, netns?: string): TrafficClient {
    const enter = this.#machine(host).wrap
    const wrap: Host['wrap'] = (command, ...args) =>
      netns === undefined
        ? enter(command, ...args)
        : enter('nsenter', `--net=/run/netns/${netns}`, command, ...args)
    const traffic = new TrafficClient(wrap, name)
    this.#traffic.push(traffic)
    return traffic
  }

  /** Starts a task's container, which responds with the task's ID. */
  async startTask(
    id: string,
    host: number,
    serviceId = 'web',
    {
      listensAt = '::',
      port = 80,
      ...more
    }: Partial<LocalEndpoint> & { readonly listensAt?: string; readonly port?: number } = {},
  ): Promise<Task> {
    const number = this.tasks.length + 3
    const device = `skg${id}`
    const mac = `02:42:f2:00:00:${number.toString(16).padStart(2, '0')}`
    const gateway = this.#gateway(host)
    const cidrs = gateway.subnets.map(({ subnet }) => withPrefixLength(subnet, offsetAddress(subnet, number)))
    const addresses = cidrs.map(withoutPrefix)
    const { nextHops, routes } = gatewayRoutes(gateway)
    const lines = [
      `netns add ${id}`,
      `link add ${device} netns sk-gateway up type veth peer name eth0 address ${mac} netns ${id}`,
      `-n ${id} link set lo up`,
      `-n ${id} link set eth0 up`,
      ...cidrs.map((cidr) => `-n ${id} addr add ${cidr} dev eth0${cidr.includes(':') ? ' nodad' : ''}`),
      ...routes.map(
        ({ destination, via }) => `-n ${id} route add ${destination}${via ? ` via ${via}` : ''} dev eth0`,
      ),
      ...nextHops.map((via) => `-n ${id} route add default via ${via}`),
    ]
    for (const line of lines) this.run(host, `ip ${line}`)
    const endpoint: LocalEndpoint = {
      id,
      networkId: 'gateway',
      sandbox: `/run/netns/${id}`,
      taskId: id,
      device,
      mac,
      addresses,
      ...more,
    }
    const traffic = this.traffic(host, id, id)
    await traffic.call('listen', port, listensAt)
    const task = { id, host, serviceId, endpoint, traffic }
    this.tasks.push(task)
    await this.dataPath(host).call('attach', endpoint)
    return task
  }

  /** Puts a task's container into an internal network, which is then its only overlay network. */
  async enclose({ host, endpoint }: Task): Promise<void> {
    await this.dataPath(host).call('openNetwork', innerNetwork)
    this.run(host, 'ip -n sk-inner link add skoinner type veth peer name unused')
    const inner = { id: 'enclosed', networkId: innerNetwork.id, device: 'skoinner', addresses: ['10.9.0.2'] }
    await this.dataPath(host).call('attach', { ...endpoint, ...inner })
  }

  /** Starts a container on a bridge with masquerading, as an engine would create it. */
  startBridgeContainer(host: number): TrafficClient {
    const lines = [
      'ip link add docker0 type bridge',
      'ip addr add 172.17.0.1/16 dev docker0',
      'ip addr add fd17::1/64 dev docker0 nodad',
      'ip link set docker0 up',
      'ip netns add plain',
      'ip link add plain type veth peer name eth0 netns plain',
      'ip link set plain master docker0 up',
      'ip -n plain link set eth0 up',
      'ip -n plain addr add 172.17.0.2/16 dev eth0',
      'ip -n plain addr add fd17::2/64 dev eth0 nodad',
      'ip -n plain route add default via 172.17.0.1',
      'ip -n plain route add default via fd17::1',
      'iptables -t nat -A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE',
      'ip6tables -t nat -A POSTROUTING -s fd17::/64 ! -o docker0 -j MASQUERADE',
      ...['iptables', 'ip6tables'].flatMap((program) => [
        `${program} -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT`,
        `${program} -A FORWARD -i docker0 ! -o docker0 -j ACCEPT`,
      ]),
    ]
    for (const line of lines) this.run(host, line)
    return this.traffic(host, 'plain', 'plain')
  }

  dataPath(host: number): CallProcess<DataPathCalls> {
    const dataPath = this.#dataPaths[host - 1]
    if (dataPath === undefined) throw new Error(`there is no host ${host}`)
    return dataPath
  }

  /** Applies the current tables to all hosts. */
  async apply(): Promise<void> {
    await Promise.all(this.hosts.map((host) => this.dataPath(host).call('setTables', this.#tables(host))))
  }

  /** Compares a host's kernel with its plan, repairs it, and returns the differences. */
  async repair(host: number): Promise<readonly string[]> {
    return (await this.dataPath(host).call('reconcile')).map(({ what }) => what)
  }

  async stop(): Promise<void> {
    await Promise.all([...this.#traffic, ...this.#dataPaths].map((child) => child.kill()))
    await this.#machines.stop()
  }

  #tables(host: number): NetworkTables {
    const nodes = this.hosts.map((index): DataPathNode => ({
      id: `node${index}`,
      index,
      addr: address4(index),
      ...(this.#gateway(index).subnets.length > 1 && { ipv6: true }),
    }))
    const endpoints = this.tasks.map(({ id, host, serviceId }, index): DataPathEndpoint => ({
      id,
      nodeId: `node${host}`,
      serviceId,
      addresses: [`10.201.0.${index + 100}`],
      names: [],
      serving: !this.draining.has(id),
      ...this.overrides.get(id),
    }))
    const network = {
      id: 'ingress',
      name: 'ingress',
      vxlanId: 0x800001,
      subnets: [{ subnet: ingressSubnet, gateway: address4(254) }],
      ingress: true,
      internal: false,
      encrypted: false,
    }
    return {
      nodeId: `node${host}`,
      port: 4789,
      nodes: new Map(nodes.map((node) => [node.id, node])),
      networks: new Map([
        [
          'ingress',
          { network, endpoints: new Map(endpoints.map((one) => [one.id, one])), services: this.services },
        ],
      ]),
    }
  }
}

const innerNetwork: DataPathNetwork = {
  id: 'inner',
  name: 'inner',
  vxlanId: 0x800002,
  subnets: [],
  ingress: false,
  internal: true,
  encrypted: false,
}

/** The rules that firewalld loads with `IPv6_rpfilter=strict`. */
const strictReversePath = `table inet firewalld {
  chain filter_PREROUTING {
    type filter hook prerouting priority filter + 10; policy accept;
    icmpv6 type { nd-router-advert, nd-neighbor-solicit } accept
    meta nfproto ipv6 fib saddr . mark . iif oif missing drop
  }
}
`

const dataPathModule = new URL('../lib/network/dataplane-process.js', import.meta.url).pathname
