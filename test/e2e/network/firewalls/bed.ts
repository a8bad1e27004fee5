import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, readFileSync } from 'node:fs'
import { isDeepStrictEqual, promisify } from 'node:util'
import { TestCluster } from '../../../lib/cluster/cluster.js'
import type { CliResult, DockerCli } from '../../../lib/clients/docker-cli.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import { Hosts } from '../../../lib/hosts/hosts.js'
import type { Machine } from '../../../lib/hosts/machine.js'
import { skep } from '../../../lib/clients/skep-cli.js'
import { databasePort, realPackets, shell, type Profile } from './profiles.js'

const echo = readFileSync('test/e2e/network/firewalls/echo.pl', 'utf8')

/** The result of each probe by its name, such as `LAN → host port 9080:80`: `answered`, `no answer` or `rejected`. */
export type Results = Readonly<Record<string, string>>

interface Task {
  readonly pid: string
  readonly address: string
}

type Probe = readonly [name: string, protocol: 'tcp' | 'udp', address: string, port: number, bytes?: number]

/** The switch is the hosts' gateway, a machine in their LAN, and the internet. */
const lan = { address: '10.201.0.254', address6: 'fd77::fe' }
const internet = { address: '203.0.113.9', address6: '2001:db8::9' }
const large = 20_000
/** Each pair has one port whose number 80 a firewall may see, before or after the translation. */
const hostPorts = [
  [9080, 80],
  [9081, 81],
] as const
const meshPorts = [
  [80, 81],
  [8000, 80],
] as const

const hasIpvs = (): boolean => existsSync('/proc/net/ip_vs')

/** A swarm of two hosts of one profile. Both run a task of `web`. Only the second runs one of `mesh`. */
export class HostsBed {
  readonly hosts: Hosts
  #cluster: TestCluster | undefined
  /** The tasks of `web`. */
  #tasks: readonly Task[] = []

  private constructor(hosts: Hosts) {
    this.hosts = hosts
  }

  static async create(orchestrator: 'docker' | 'skep', profile: Profile): Promise<HostsBed> {
    const { engine = 'docker' } = profile
    const bed = new HostsBed(await Hosts.create([{ engine }, { engine }]))
    try {
      await bed.#boot(profile)
      await bed.#join(orchestrator, profile)
      await bed.#deploy()
      return bed
    } catch (error) {
      await bed.stop()
      throw error
    }
  }

  /** Runs the `skep` CLI at the node of a host. */
  skep({ number }: Host, ...args: readonly string[]): Promise<CliResult> {
    if (this.#cluster === undefined) throw new Error('Docker runs this swarm')
    return skep(this.#cluster.node(number), args)
  }

  docker({ number, docker }: Host): DockerCli {
    return this.#cluster?.node(number).docker ?? docker
  }

  async stop(): Promise<void> {
    await this.#cluster?.stop()
    await this.hosts.stop()
  }

  /** Sends all probes until two rounds agree. The first packets may precede routes, or teach the kernel an MTU. */
  async measure(): Promise<Results> {
    let last: Results | undefined
    return eventually('two rounds of probes that agree', async () => {
      const before = last
      last = await this.#round()
      return isDeepStrictEqual(before, last) && last
    })
  }

  /** Whether one probe of a task, such as `task → internet`, gets its answer. */
  async answers(name: string): Promise<boolean> {
    const [answer] = await this.#askFromTask((probe) => `task → ${probe[0]}` === name)
    return (answer ?? assert.fail(`there is no probe ${name}`))[1].startsWith('seen as')
  }

  async #boot({ prepare, configure }: Profile): Promise<void> {
    const { all, outside } = this.hosts
    outside.run(`ip addr add ${internet.address} dev br0`)
    outside.run(`ip addr add ${internet.address6} dev br0 nodad`)
    outside.run('ip link set br0 gso_max_segs 1')
    outside.run('sysctl net.ipv4.ip_forward=1 net.ipv4.icmp_ratemask=0')
    // If it gave up on a host without IPv6, the probes of that moment would count as rejected.
    outside.run('sysctl net.ipv6.neigh.br0.mcast_solicit=10000')
    // As a router, it needs a default route to let the doctor's packet expire.
    outside.run('ip route add default dev br0')
    await serve(outside, [80], [lan.address, ...Object.values(internet)])
    const boot = async (host: Host) => {
      // The kernel would otherwise limit the ICMP errors with which firewalls reject the probes.
      await shell(host, realPackets, 'sysctl net.ipv4.icmp_ratemask=0 net.ipv6.icmp.ratelimit=0')
      await prepare?.(host, this.hosts)
      await host.startEngine()
      await configure?.(host)
    }
    await Promise.all([
      ...all.map(boot),
      serve(this.hosts.host(1), [databasePort, databasePort + 1], ['0.0.0.0']),
    ])
  }

  async #join(orchestrator: 'docker' | 'skep', { nodeAddress = (host) => host.address }: Profile) {
    if (orchestrator === 'skep') this.#cluster = await TestCluster.start(this.hosts.all)
    const [first, second] = [this.hosts.host(1), this.hosts.host(2)]
    await this.docker(first).ok(`swarm init --advertise-addr ${nodeAddress(first)}`)
    const token = (await this.docker(first).ok('swarm join-token -q worker')).trim()
    await this.docker(second).ok(
      `swarm join --token ${token} --advertise-addr ${nodeAddress(second)} ${nodeAddress(first)}:2377`,
    )
  }

  async #deploy(): Promise<void> {
    const manager = this.docker(this.hosts.host(1))
    await manager.ok('network create -d overlay --subnet 10.50.0.0/24 app')
    const publish = (ports: typeof hostPorts | typeof meshPorts, mode: string) =>
      ports.flatMap(([published, target]) =>
        ['tcp', 'udp'].map(
          (one) => `-p published=${published},target=${target},protocol=${one},mode=${mode}`,
        ),
      )
    const create = (flags: readonly string[]) =>
      runEcho(manager, `service create -d --no-resolve-image --network app ${flags.join(' ')}`, [80, 81])
    await create(['--name web --mode global', ...publish(hostPorts, 'host')])
    this.#tasks = await Promise.all([this.#task('web', 1), this.#task('web', 2)])
    if (this.#cluster !== undefined || hasIpvs()) {
      await create(['--name mesh --constraint node.role==worker', ...publish(meshPorts, 'ingress')])
      await this.#task('mesh', 2)
      return
    }
    // Docker's routing mesh needs IPVS. This container stands in for it: the host sends it the same packets.
    const ports = meshPorts.map(([published]) => published)
    const flags = ports.map((port) => `-p 0.0.0.0:${port}:${port} -p 0.0.0.0:${port}:${port}/udp`)
    await runEcho(manager, `run -d --network docker_gwbridge ${flags.join(' ')}`, ports)
    // IPv6 clients reach only the sockets with which dockerd reserves the ports.
    await serve(this.hosts.host(1), ports, ['::'], 'hold')
  }

  /** Waits until a service's task listens on a host. */
  #task(service: string, hostNumber: number): Promise<Task> {
    const { docker } = this.hosts.host(hostNumber)
    return eventually(`a task of ${service} on host ${hostNumber}`, async () => {
      const id = (await docker.ok(`ps -q --filter label=com.docker.swarm.service.name=${service}`)).trim()
      if (id === '' || !(await docker.ok(`logs ${id}`)).includes('ready')) return undefined
      const format = '{{.State.Pid}},{{.NetworkSettings.Networks.app.IPAddress}}'
      const [pid = '', address = ''] = (await docker.ok(`inspect -f ${format} ${id}`)).trim().split(',')
      return { pid, address }
    })
  }

  async #round(): Promise<Results> {
    const { outside } = this.hosts
    const { address, address6 } = this.hosts.host(1)
    const rounds = await Promise.all([
      ask('LAN', outside, [], lan.address, inbound(address)),
      ask('internet', outside, [], internet.address, inbound(address)),
      ask('internet, IPv6', outside, [], internet.address6, inbound(address6)),
      this.#askFromTask(() => true),
    ])
    return Object.fromEntries(rounds.flat())
  }

  #askFromTask(isChosen: (probe: Probe) => boolean) {
    const host = this.hosts.host(1)
    const [own, peer] = this.#tasks
    const probes = outbound(host.address, peer?.address ?? '').filter(isChosen)
    return ask('task', host, ['nsenter', '--target', own?.pid ?? '', '--net'], '-', probes)
  }
}

const inbound = (host: string): readonly Probe[] =>
  [
    ...hostPorts.map((pair) => ['host port', ...pair] as const),
    ...meshPorts.map((pair) => ['mesh port', ...pair] as const),
  ].flatMap(([kind, port, target]) => variants(`${kind} ${port}:${target}`, host, port))

const outbound = (host: string, peer: string): readonly Probe[] => [
  ...variants('internet', internet.address, 80),
  ...variants('LAN', lan.address, 80),
  ['internet, IPv6', 'tcp', internet.address6, 80],
  ['open port of the host', 'tcp', host, databasePort],
  ['closed port of the host', 'tcp', host, databasePort + 1],
  ['host port of its host', 'tcp', host, hostPorts[0][0]],
  ['mesh port of its host', 'tcp', host, meshPorts[0][0]],
  ...variants('task on the other host', peer, 80),
]

const variants = (name: string, address: string, port: number): readonly Probe[] => [
  [name, 'tcp', address, port],
  [`${name}, large`, 'tcp', address, port, large],
  [`${name}, UDP`, 'udp', address, port],
]

async function runEcho(docker: DockerCli, command: string, ports: readonly number[]): Promise<void> {
  const line = `${command} --entrypoint /usr/bin/perl whoami -e`.split(' ')
  const { code, stderr } = await docker.run([...line, echo, 'serve', '0.0.0.0,::', ...ports.map(String)])
  if (code !== 0) throw new Error(stderr)
}

async function serve(
  at: Host | Machine,
  ports: readonly number[],
  addresses: readonly string[],
  mode = 'serve',
) {
  const server = at.spawn('echo', 'perl', ['-e', echo, mode, addresses.join(), ...ports.map(String)])
  await eventually('the server to listen', () => !server.running || server.log().includes('ready'))
  server.assertRunning()
}

async function ask(
  client: string,
  at: Host | Machine,
  enter: readonly string[],
  source: string,
  probes: readonly Probe[],
): Promise<readonly (readonly [string, string])[]> {
  const lines = probes.map(([, protocol, address, port, bytes = 1]) =>
    [protocol, source, address, port, bytes].join(' '),
  )
  const { stdout } = await promisify(execFile)(
    ...at.wrap('env', ...enter, 'perl', '-e', echo, 'ask', ...lines),
  )
  return probes.map(([name], index) => {
    const result = new RegExp(`^${index} (.*)$`, 'm').exec(stdout)?.[1] ?? ''
    const seen = /^seen as (.*)/.exec(result)?.[1]
    if (seen === undefined) return [`${client} → ${name}`, result]
    // Docker's routing mesh hides the client, and Skep's does not.
    return [`${client} → ${name}`, name.startsWith('mesh') ? 'answered' : `seen as ${kindOf(seen, source)}`]
  })
}

/** Names an address, without the part that differs from run to run. */
function kindOf(address: string, source: string): string {
  if (address === source) return 'itself'
  return address.replace(/^(172\.\d+|10\.50)\.0\.\d+$/, '$1.0.x')
}
