import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { DaemonProcess } from '../../../lib/cluster/daemon-process.js'
import { eventually } from '../../../lib/eventually.js'
import type { Host } from '../../../lib/hosts/host.js'
import type { Machine } from '../../../lib/hosts/machine.js'

const script = (name: string) => readFileSync(`test/e2e/network/isolation/${name}.pl`, 'utf8')

export interface Interface {
  readonly ifname: string
  readonly ifindex: number
  /** The interface's MAC address. Absent for a tunnel. */
  readonly address?: string
  readonly addr_info: readonly { readonly local: string; readonly scope: string }[]
}

/** A next hop that a raw socket can send a frame to. */
export interface Link {
  readonly ifindex: number
  /** The next hop's MAC address, or `-` on a tunnel. */
  readonly mac: string
}

/** The network namespace of a machine or container, which sends and receives probes. */
export class Place {
  /** The numbers of the probes that have arrived since `listen` was called. */
  readonly arrived = new Set<number>()
  readonly #wrap: Machine['wrap']

  private constructor(wrap: Machine['wrap']) {
    this.#wrap = wrap
  }

  static of(machine: Host | Machine): Place {
    return new Place(machine.wrap)
  }

  static inGateway(host: Host): Place {
    return new Place((...line) => host.wrap('nsenter', '--net=/run/netns/sk-gateway', ...line))
  }

  static async inContainer(host: Host, container: string): Promise<Place> {
    const pid = await host.pidOf(container)
    return new Place((...line) => host.wrap('nsenter', '--target', pid, '--net', ...line))
  }

  /** Starts recording the probes that arrive. The listener exits when its machine stops. */
  async listen(): Promise<void> {
    const listener = new DaemonProcess('listener', ...this.#wrap('perl', '-e', script('listen')))
    let rest = ''
    listener.child.stdout?.on('data', (chunk: Buffer) => {
      const lines = (rest + chunk.toString()).split('\n')
      rest = lines.pop() ?? ''
      for (const line of lines) this.arrived.add(Number(line))
    })
    await eventually('the listener', () => listener.log() !== '')
    assert.match(listener.log(), /^ready/)
  }

  /** Runs `send.pl` as the user nobody, with no capabilities except optionally NET_RAW. */
  async send(lines: readonly string[], hasNetRaw: boolean): Promise<void> {
    const capabilities = hasNetRaw ? ['--inh-caps=+net_raw', '--ambient-caps=+net_raw'] : []
    const nobody = ['--reuid=65534', '--regid=65534', '--clear-groups', ...capabilities]
    await this.#run(['setpriv', ...nobody, 'perl', '-e', script('send')], `${lines.join('\n')}\n`)
  }

  /** Sends one IPv4 datagram from a chosen port. */
  async sendFrom(sourcePort: number, to: { readonly address: string; readonly port: number }): Promise<void> {
    await this.send([`datagram ${sourcePort} ${to.address} ${to.port}`], false)
  }

  /** Sends an IPv6 router advertisement on every interface. */
  async advertiseRouter(): Promise<void> {
    const lines = (await this.interfaces()).map(({ ifindex }) => `advertise ${ifindex}`)
    await this.send(lines, true)
  }

  /** Lists all interfaces except the loopback device. */
  async interfaces(): Promise<readonly Interface[]> {
    const all = JSON.parse(
      await this.#run(['ip', '-j', 'addr', 'show', 'up']),
    ) as readonly Partial<Interface>[]
    return all.filter((one): one is Interface => one.ifname !== undefined && one.ifname !== 'lo')
  }

  /** Lists the possible next hops: the neighbours that the kernel knows, and the tunnels. */
  async links(): Promise<readonly Link[]> {
    const neighbours = JSON.parse(await this.#run(['ip', '-j', '-4', 'neigh'])) as readonly {
      dev: string
      lladdr?: string
    }[]
    return (await this.interfaces()).flatMap(({ ifname, ifindex, address }) => {
      const macs = neighbours.flatMap(({ dev, lladdr }) => (dev === ifname ? (lladdr ?? []) : []))
      return [...new Set(address === undefined ? ['-'] : macs)].map((mac) => ({ ifindex, mac }))
    })
  }

  async #run([command = '', ...args]: readonly string[], input = ''): Promise<string> {
    const child = new DaemonProcess(command, ...this.#wrap(command, ...args), process.env, 'pipe')
    // Ignores write errors: if the program exits early, its exit code reports the problem.
    child.child.stdin?.on('error', () => undefined).end(input)
    assert.equal(await child.exit(), 0, child.log())
    return child.log()
  }
}

export const globalAddresses = (interfaces: readonly Interface[]): readonly string[] =>
  interfaces.flatMap(({ addr_info }) =>
    addr_info.flatMap(({ local, scope }) => (scope === 'global' ? local : [])),
  )
