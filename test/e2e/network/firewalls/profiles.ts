import type { EngineKind } from '../../../lib/engines/engine-command.js'
import { firewallsEtc, installFirewalls, startFirewalld } from '../../../lib/hosts/firewalls.js'
import type { Host } from '../../../lib/hosts/host.js'
import type { Hosts } from '../../../lib/hosts/hosts.js'

/** A kind of host, as a user has set it up for Docker's swarm. */
export interface Profile {
  /** Default: the current Docker. */
  readonly engine?: EngineKind
  /** Runs on each host before its engine starts. */
  readonly prepare?: (host: Host, hosts: Hosts) => Promise<unknown>
  /** Runs on each host before it joins the swarm. */
  readonly configure?: (host: Host) => Promise<unknown>
  /** The address with which a host joins. Default: that of `eth0`. */
  readonly nodeAddress?: (host: Host) => string
}

/** Runs shell commands on a host, and stops at the first that fails. */
export const shell = (host: Host, ...lines: readonly string[]): Promise<string> =>
  host.exec('sh', '-euc', ['PATH=/usr/local/sbin:$PATH', ...lines].join('\n'))

/** Firewalls open the ports of Docker's guide, the web's port 80, and a database on the host for containers. */
const swarmPorts = ['2377/tcp', '7946/tcp', '7946/udp', '4789/udp']
export const databasePort = 5433

async function ufw(host: Host, ...more: readonly string[]): Promise<void> {
  await installFirewalls(host)
  await shell(
    host,
    'ufw allow proto tcp to any port 80,2377,7946',
    'ufw allow proto udp to any port 4789,7946',
    `ufw allow from 172.16.0.0/12 to any port ${databasePort}`,
    ...more,
    'ufw --force enable',
  )
}

/** The policy of ufw-docker: only private clients and `ufw route` rules may open connections to private addresses. */
function ufwDockerRules(): string {
  const ranges = ['10.0.0.0/8', '172.16.0.0/12', '192.168.0.0/16']
  const rules = [
    '-j ufw-user-forward',
    ...ranges.map((range) => `-s ${range} -j RETURN`),
    '-p udp --sport 53 --dport 1024:65535 -j RETURN',
    ...ranges.flatMap((range) => [
      `-d ${range} -p tcp --syn -j DROP`,
      `-d ${range} -p udp --dport 0:32767 -j DROP`,
    ]),
  ]
  const chains = ['ufw-user-forward', 'DOCKER-USER'].map((chain) => `:${chain} - [0:0]`)
  return ['*filter', ...chains, ...rules.map((rule) => `-A DOCKER-USER ${rule}`), 'COMMIT'].join('\n')
}

/** Debian's `/etc/nftables.conf`, with `policy drop` and the rules that Docker then needs. */
const nftablesConf = `
flush ruleset
table inet filter {
  chain input {
    type filter hook input priority filter; policy drop;
    iif lo accept
    ct state established,related accept
    meta l4proto { icmp, ipv6-icmp } accept
    tcp dport { 80, 2377, 7946 } accept
    udp dport { 4789, 7946 } accept
    iifname "docker_gwbridge" tcp dport ${databasePort} accept
  }
  chain forward {
    type filter hook forward priority filter; policy drop;
    ct state established,related accept
    iifname { "docker0", "docker_gwbridge" } accept
    oifname { "docker0", "docker_gwbridge" } tcp dport 80 accept
  }
  chain output {
    type filter hook output priority filter;
  }
}`

/** Lets only port 80 of containers be reached from outside. */
const onlyPort80 = [
  'iptables -N DOCKER-USER',
  'iptables -A DOCKER-USER -m conntrack --ctstate ESTABLISHED,RELATED -j RETURN',
  'iptables -A DOCKER-USER -i eth0 -p tcp --dport 80 -j RETURN',
  'iptables -A DOCKER-USER -i eth0 -j DROP',
]

/** The two hosts join through a WireGuard tunnel. */
function wireGuard(mtu: number): Profile {
  const privateKey = (number: number) => Buffer.alloc(32, 8 * number).toString('base64')
  const nodeAddress = ({ number }: Host) => `100.64.0.${number}`
  return {
    nodeAddress,
    prepare(host, hosts) {
      const peer = hosts.host(3 - host.number)
      return shell(
        host,
        'ip link add wg0 type wireguard || wireguard-go wg0 >/dev/null 2>&1',
        `echo ${privateKey(host.number)} >/run/wg.key`,
        `peer=$(echo ${privateKey(peer.number)} | wg pubkey)`,
        `wg set wg0 listen-port 41641 private-key /run/wg.key peer $peer endpoint ${peer.address}:41641 allowed-ips ${nodeAddress(peer)}`,
        `ip addr add ${nodeAddress(host)}/24 dev wg0`,
        `ip link set wg0 mtu ${mtu} up`,
      )
    },
  }
}

/** Makes the switch drop packets above `bytes` without an ICMP error. It spares the managers' port, or no node could join. */
export function dropAbove(bytes: number, { outside }: Hosts): void {
  const rules = ['tcp dport 2377 accept', 'tcp sport 2377 accept', `meta length > ${bytes} drop`]
  const chain = `chain way { type filter hook prerouting priority 0; ${rules.join('; ')}; }`
  outside.run(
    'nft -f -',
    `add table bridge narrow\nflush table bridge narrow\ntable bridge narrow {\n${chain}\n}\n`,
  )
}

/** Makes a host send packets as a wire carries them. A veth would pass on buffers of up to 64 KB. */
export const realPackets = 'ip link set eth0 gso_max_segs 1'

export const profiles = {
  plain: {},
  ufw: { prepare: (host) => ufw(host) },
  'ufw-docker': {
    prepare: (host) =>
      ufw(
        host,
        `echo '${ufwDockerRules()}' >>${firewallsEtc}/ufw/after.rules`,
        'ufw route allow proto tcp to any port 80',
      ),
  },
  firewalld: {
    async prepare(host) {
      await startFirewalld(host)
      const ports = [...swarmPorts, '80/tcp'].map((port) => `--add-port ${port}`)
      await shell(host, `firewall-cmd --permanent ${ports.join(' ')}`, 'firewall-cmd --reload')
    },
  },
  nftables: { prepare: (host) => shell(host, `echo '${nftablesConf}' | nft -f -`) },
  'docker-user': { prepare: (host) => shell(host, ...onlyPort80) },
  'iptables-legacy': {
    engine: 'docker-20',
    prepare: (host) =>
      shell(
        host,
        'nft flush ruleset',
        'mount --bind /usr/sbin/xtables-legacy-multi /usr/sbin/xtables-nft-multi',
        'iptables -P FORWARD DROP',
        'iptables -P INPUT DROP',
        'iptables -A INPUT -i lo -j ACCEPT',
        'iptables -A INPUT -p icmp -j ACCEPT',
        'iptables -A INPUT -m conntrack --ctstate ESTABLISHED,RELATED -j ACCEPT',
        ...swarmPorts.map(
          (port) => `iptables -A INPUT -p ${port.slice(-3)} --dport ${parseInt(port)} -j ACCEPT`,
        ),
        ...onlyPort80,
      ),
  },
  'ipv6-off': {
    prepare: (host) =>
      shell(host, 'sysctl net.ipv6.conf.all.disable_ipv6=1 net.ipv6.conf.default.disable_ipv6=1'),
  },
  'no-ipv6-route': { prepare: (host) => shell(host, 'ip -6 route del default') },
  'wireguard-1280': wireGuard(1280),
  'wireguard-1420': wireGuard(1420),
  'mtu-1400': {
    async prepare(host, hosts) {
      if (host.number === 1) dropAbove(1400, hosts)
      await shell(host, 'ip link set eth0 mtu 1400')
    },
    configure: ({ docker }) =>
      docker.ok(
        'network create --subnet 172.30.0.0/24 -o com.docker.network.driver.mtu=1400 -o com.docker.network.bridge.name=docker_gwbridge -o com.docker.network.bridge.enable_icc=false docker_gwbridge',
      ),
  },
  'black-hole': {
    prepare: (host, hosts) => Promise.resolve(host.number === 1 && dropAbove(1400, hosts)),
  },
} as const satisfies Record<string, Profile>

export type ProfileName = keyof typeof profiles
export const profileNames = Object.keys(profiles) as readonly ProfileName[]
