// Containers with NET_ADMIN set up their own network: a shared address, and a gateway for their peers.
import assert from 'node:assert/strict'
import { eventually } from '../../../lib/eventually.js'
import { importArchive } from '../../../lib/images/busybox.js'
import { cachedRoot } from '../../../lib/images/image.js'
import { unpackDebian } from '../../../lib/images/debian-packages.js'
import { findProgram, needs } from '../../../lib/needs.js'
import type { Lab } from '../lab.js'
import { playBesideCompose, type WrittenScene } from './play.js'

const shared = '172.26.0.100'
const internet = '10.201.0.254'

const common = (release: number) =>
  `x-common: &common { image: router, restart: always, stop_signal: KILL, cap_add: [NET_ADMIN], environment: { RELEASE: ${release} } }`
const inService = async (lab: Lab, project: string, service: string, command: string) =>
  (await lab.ok(`docker exec $(SCENE=${project} containers ${service}) ${command}`)).trim()

const describeBalancer = (name: string) => `
  ${name}:
    <<: *common
    command: sh -c 'rm -f /run/*.pid /var/run/*.pid; /usr/sbin/keepalived -n -l -P -f /${name}.conf & exec nc -ll -p 80 -e echo ${name}'
    configs: [{ source: ${name}, target: /${name}.conf }]`

/** `/tmp/fault` makes an instance give up the address. */
const describeVrrp = (name: string, priority: number) => `
  ${name}:
    content: |
      vrrp_track_file fault {
        file /tmp/fault
        init_file 0
      }
      vrrp_instance web {
        interface eth0
        virtual_router_id 51
        priority ${priority}
        advert_int 1
        virtual_ipaddress {
          ${shared}/24
        }
        track_file {
          fault weight 0
        }
      }`

async function expectMaster(lab: Lab, master: string, backup: string): Promise<true> {
  assert.equal(await inService(lab, 'pair', 'client', `nc -w 2 ${shared} 80`), master)
  assert.equal((await lab.ok(`busybox nc -w 2 ${shared} 80 </dev/null`)).trim(), master)
  // Without VRRP between them, both would have the address.
  assert.ok(!(await inService(lab, 'pair', backup, 'ip address')).includes(`${shared}/`))
  return true
}

const keepalived: WrittenScene = {
  title: 'keepalived moves an address between two containers',
  project: 'pair',
  files: (release) => ({
    'compose.yaml': `${common(release)}
services:${describeBalancer('first')}${describeBalancer('second')}
  client: { <<: *common, command: sleep 9999 }
networks:
  default: { ipam: { config: [{ subnet: 172.26.0.0/24, ip_range: 172.26.0.128/25 }] } }
configs:${describeVrrp('first', 200)}${describeVrrp('second', 100)}
`,
  }),
  check: (lab) => expectMaster(lab, 'first', 'second'),
  async act(lab) {
    await inService(lab, 'pair', 'first', "sh -c 'echo 1 >/tmp/fault'")
    await eventually('the failover', () => expectMaster(lab, 'second', 'first'))
    await inService(lab, 'pair', 'first', "sh -c 'echo 0 >/tmp/fault'")
    await eventually('the way back', () => expectMaster(lab, 'first', 'second'))
  },
}

const masquerade =
  'add table ip r; add chain ip r out { type nat hook postrouting priority 100; }; add rule ip r out ip daddr 10.201.0.0/24 masquerade'

const gateway: WrittenScene = {
  title: 'a router leads its peer outside, and joins two networks without translation',
  project: 'site',
  files: (release) => ({
    'compose.yaml': `${common(release)}
services:
  router:
    <<: *common
    command: [sh, -c, 'nft "${masquerade}" && exec sleep 9999']
    sysctls: { net.ipv4.ip_forward: 1 }
    networks: { inner: { ipv4_address: 172.25.1.10 }, outer: { ipv4_address: 172.25.2.10 } }
  inside:
    <<: *common
    command: sh -c 'ip route add 10.201.0.0/24 via 172.25.1.10 && ip route add 172.25.2.0/24 via 172.25.1.10 && exec sleep 9999'
    networks: { inner: { ipv4_address: 172.25.1.11 } }
  beyond:
    <<: *common
    command: sh -c 'ip route replace default via 172.25.2.10 && exec nc -ll -p 80 -e netstat -tn'
    networks: { outer: { ipv4_address: 172.25.2.11 } }
networks:
  inner: { ipam: { config: [{ subnet: 172.25.1.0/24, ip_range: 172.25.1.128/25 }] } }
  outer: { ipam: { config: [{ subnet: 172.25.2.0/24, ip_range: 172.25.2.128/25 }] } }
`,
  }),
  // If the host's firewall sees bridged packets, Docker drops those that pass from one of its networks to another.
  afterBoot: (lab) => lab.ok('sysctl --ignore net.bridge.bridge-nf-call-iptables=0'),
  async check(lab) {
    const inside = (command: string) => inService(lab, 'site', 'inside', command)
    assert.match(await inside('nc -w 2 172.25.2.11 80'), /172\.25\.1\.11:\d+/)
    assert.equal(await inside(`nc -w 2 ${internet} 7000`), 'outside')
  },
  async act(lab) {
    const filter = (verdict: string) =>
      inService(
        lab,
        'site',
        'router',
        `nft 'add chain ip r way { type filter hook forward priority 0; policy ${verdict}; }'`,
      )
    await filter('drop')
    await assert.rejects(inService(lab, 'site', 'inside', `nc -w 1 ${internet} 7000`), /timed out/)
    await filter('accept')
  },
}

async function prepare(lab: Lab): Promise<void> {
  const tree = unpackDebian('keepalived', { suite: 'bookworm', packages: ['keepalived'] })
  const archive = cachedRoot('router', [tree], (root) => {
    root.add(findProgram('nft') ?? 'nft', '/bin/nft')
    root.addFrom(tree, '/usr/sbin/keepalived')
  })
  await importArchive(lab.server(1).host.socketPath, archive, 'router:latest', [])
  await lab.outside.exec('sh', '-c', 'busybox nc -ll -p 7000 -e echo outside </dev/null >/dev/null 2>&1 &')
}

playBesideCompose(
  [keepalived, gateway],
  prepare,
  needs('cli', 'engine', 'nftables', 'registry', 'conda', 'apt'),
)
