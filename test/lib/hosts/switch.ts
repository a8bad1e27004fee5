import { spawnSync } from 'node:child_process'
import { Machine } from './machine.js'

/** The direction in which a host's packets are dropped: incoming, outgoing, or both. */
export type Cut = 'in' | 'out' | 'both'

/** A bridge that connects hosts. Its machine also serves as a client outside their cluster. */
export class Switch {
  readonly gateway = '10.201.0.254'
  readonly gateway6 = 'fd77::fe'
  readonly machine: Machine
  /** The hosts that are behind NAT. */
  readonly #hidden = new Set<number>()

  private constructor(machine: Machine) {
    this.machine = machine
    this.#ip(
      // Without an address of its own, the bridge takes that of a port, and changes it when that host reboots.
      'link add br0 address 02:00:00:00:00:fe type bridge',
      `addr add ${this.gateway}/24 dev br0`,
      `addr add ${this.gateway6}/64 dev br0 nodad`,
      'link set br0 up',
    )
  }

  static async create(): Promise<Switch> {
    return new Switch(await Machine.boot('outside'))
  }

  /** Gives a host its `eth0`. */
  connect(host: number, initPid: number): void {
    this.#ip(
      `link add port${host} type veth peer name eth0 netns ${initPid}`,
      `link set port${host} master br0 up`,
    )
    if (this.#hidden.has(host)) this.#route(host)
  }

  /**
   * Puts hosts behind one NAT, or gives that NAT a new address. They keep their own addresses, which then only they and
   * the switch's machine reach. The NAT chooses random ports, lets no connection in, and forgets its mappings.
   */
  masquerade(hosts: readonly number[], outerAddress: string): void {
    for (const host of hosts) {
      if (!this.#hidden.has(host)) this.#route(host)
      this.#hidden.add(host)
    }
    const ports = `{ ${hosts.map((host) => `port${host}`).join(', ')} }`
    this.#run(
      'nft',
      ['-f', '-'],
      `table ip nat\ndelete table ip nat\ntable ip nat {
      chain out { type nat hook postrouting priority 100; iifname ${ports} oifname br0 snat to ${outerAddress} fully-random; }
      chain through { type filter hook forward priority 0; iifname br0 oifname ${ports} ct state new drop; }
      chain in { type filter hook input priority 0; ip daddr ${outerAddress} drop; }
    }\n`,
    )
    this.#ip('addr flush dev br0 label br0:nat', `addr add ${outerAddress}/32 dev br0 label br0:nat`)
    this.#run('sysctl', ['-w', 'net.ipv4.ip_forward=1', 'net.ipv4.conf.br0.arp_ignore=1'])
    this.#run('conntrack', ['--flush'])
  }

  /** Takes a host's port off the bridge, and routes its packets instead. */
  #route(host: number): void {
    const port = `port${host}`
    this.#ip(`link set ${port} nomaster`, `route add 10.201.0.${host}/32 dev ${port} src ${this.gateway}`)
    this.#run('sysctl', ['-w', `net.ipv4.conf.${port}.proxy_arp=1`, `net.ipv4.neigh.${port}.proxy_delay=0`])
  }

  disconnect(host: number): void {
    this.#ip(`link del port${host}`)
  }

  setPort(host: number, state: 'up' | 'down'): void {
    this.#ip(`link set port${host} ${state}`)
  }

  cut(host: number, what: Cut, peer?: number): void {
    const port = `port${host}`
    const [toHost, toPeer] = peer === undefined ? ['', ''] : [`iifname port${peer} `, `oifname port${peer} `]
    const rules = [
      ...(what === 'in'
        ? []
        : [
            ['forward', `iifname ${port} ${toPeer}drop`],
            ...(peer === undefined ? [['input', `iifname ${port} drop`]] : []),
          ]),
      ...(what === 'out'
        ? []
        : [
            ['forward', `${toHost}oifname ${port} drop`],
            ...(peer === undefined ? [['output', `oifname ${port} drop`]] : []),
          ]),
    ]
    const chains = rules.map(
      ([hook, rule]) => `chain ${hook} { type filter hook ${hook} priority 0; ${rule}; }`,
    )
    this.#run('nft', ['-f', '-'], `table bridge ${port} {\n${chains.join('\n')}\n}\n`)
  }

  heal(host: number): void {
    this.#run('nft', ['delete', 'table', 'bridge', `port${host}`])
  }

  #ip(...lines: readonly string[]): void {
    this.#run('ip', ['-batch', '-'], lines.join('\n'))
  }

  #run(command: string, args: string[], input = ''): void {
    // Enter only the switch's network namespace, because commands refer to hosts by their PIDs as this process sees
    // them.
    const line = ['--target', String(this.machine.initPid), '--net', command, ...args]
    const done = spawnSync('nsenter', line, { encoding: 'utf8', input })
    if (done.status !== 0) throw new Error(`${command} ${args.join(' ')}: ${done.stderr}`)
  }
}
