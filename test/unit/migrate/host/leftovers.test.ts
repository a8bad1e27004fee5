import assert from 'node:assert/strict'
import { test } from 'node:test'
import { removeLeftovers } from '../../../../src/migrate/host/leftovers.js'
import { CommandError } from '../../../../src/worker/dataplane/apply/command-runner.js'
import { aConnection, ScriptedKernel } from '../../worker/dataplane/scripted-kernel.js'

// The listings are shortened recordings from Debian 12. An `x` marks each rule of swarm mode.
const rules = {
  'Docker 28.5': `
  *mangle
x -A OUTPUT -p udp -m udp --dport 4789 -m bpf --bytecode "7,32 0 0 4294963252,7 0 0 0,64 0 0 4,116 0 0 8,21 1 0 4097,6 0 0 0,6 0 0 4294967295" -j MARK --set-xmark 0xd0c4e3/0xffffffff
  COMMIT
  *raw
  -A PREROUTING -d 172.18.0.2/32 ! -i docker_gwbridge -j DROP
  COMMIT
  *filter
  :DOCKER - [0:0]
  :DOCKER-FORWARD - [0:0]
  :DOCKER-INGRESS - [0:0]
  :DOCKER-USER - [0:0]
x -A INPUT -p udp -m policy --dir in --pol none -m udp --dport 4789 -m bpf --bytecode "7,32 0 0 4294963252,7 0 0 0,64 0 0 4,116 0 0 8,21 1 0 4097,6 0 0 0,6 0 0 4294967295" -j DROP
  -A FORWARD -j DOCKER-USER
  -A FORWARD -j DOCKER-FORWARD
  -A DOCKER ! -i docker0 -o docker0 -j DROP
  -A DOCKER ! -i docker_gwbridge -o docker_gwbridge -j DROP
x -A DOCKER-FORWARD -j DOCKER-INGRESS
  -A DOCKER-FORWARD -i docker0 -j ACCEPT
  -A DOCKER-FORWARD -i docker_gwbridge -o docker_gwbridge -j DROP
  -A DOCKER-FORWARD -i docker_gwbridge ! -o docker_gwbridge -j ACCEPT
x -A DOCKER-INGRESS -p udp -m udp --dport 8081 -j ACCEPT
x -A DOCKER-INGRESS -p udp -m udp --sport 8081 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
x -A DOCKER-INGRESS -p tcp -m tcp --dport 8080 -j ACCEPT
x -A DOCKER-INGRESS -p tcp -m tcp --sport 8080 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
x -A DOCKER-INGRESS -j RETURN
  COMMIT
  *nat
  :DOCKER - [0:0]
  :DOCKER-INGRESS - [0:0]
x -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
  -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
x -A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
  -A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
x -A POSTROUTING -o docker_gwbridge -m addrtype --src-type LOCAL -j MASQUERADE
  -A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE
  -A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
  -A DOCKER -i docker_gwbridge -j RETURN
  -A DOCKER -i docker0 -j RETURN
x -A DOCKER-INGRESS -p udp -m udp --dport 8081 -j DNAT --to-destination 172.18.0.2:8081
x -A DOCKER-INGRESS -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.18.0.2:8080
x -A DOCKER-INGRESS -j RETURN
  COMMIT`,
  'Docker 20.10': `
  *mangle
x -A OUTPUT -p udp -m udp --dport 4789 -m u32 --u32 "0x0>>0x16&0x3c@0xc&0xffffff00=0x100100" -j MARK --set-xmark 0xd0c4e3/0xffffffff
  COMMIT
  *nat
  :DOCKER - [0:0]
  :DOCKER-INGRESS - [0:0]
x -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
  -A PREROUTING -m addrtype --dst-type LOCAL -j DOCKER
x -A OUTPUT -m addrtype --dst-type LOCAL -j DOCKER-INGRESS
  -A OUTPUT ! -d 127.0.0.0/8 -m addrtype --dst-type LOCAL -j DOCKER
x -A POSTROUTING -o docker_gwbridge -m addrtype --src-type LOCAL -j MASQUERADE
  -A POSTROUTING -s 172.18.0.0/16 ! -o docker_gwbridge -j MASQUERADE
  -A POSTROUTING -s 172.17.0.0/16 ! -o docker0 -j MASQUERADE
  -A DOCKER -i docker_gwbridge -j RETURN
  -A DOCKER -i docker0 -j RETURN
x -A DOCKER-INGRESS -p udp -m udp --dport 8081 -j DNAT --to-destination 172.18.0.2:8081
x -A DOCKER-INGRESS -p tcp -m tcp --dport 8080 -j DNAT --to-destination 172.18.0.2:8080
x -A DOCKER-INGRESS -j RETURN
  COMMIT
  *filter
  :DOCKER - [0:0]
  :DOCKER-INGRESS - [0:0]
  :DOCKER-USER - [0:0]
x -A INPUT -p udp -m policy --dir in --pol none -m udp --dport 4789 -m u32 --u32 "0x0>>0x16&0x3c@0xc&0xffffff00=0x100100" -j DROP
x -A INPUT -p udp -m policy --dir in --pol ipsec -m udp --dport 4789 -m u32 --u32 "0x0>>0x16&0x3c@0xc&0xffffff00=0x100100" -j ACCEPT
  -A FORWARD -j DOCKER-USER
x -A FORWARD -j DOCKER-INGRESS
  -A FORWARD -o docker_gwbridge -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
  -A FORWARD -o docker_gwbridge -j DOCKER
  -A FORWARD -i docker_gwbridge ! -o docker_gwbridge -j ACCEPT
  -A FORWARD -o docker0 -m conntrack --ctstate RELATED,ESTABLISHED -j ACCEPT
  -A FORWARD -o docker0 -j DOCKER
  -A FORWARD -i docker0 ! -o docker0 -j ACCEPT
  -A FORWARD -i docker0 -o docker0 -j ACCEPT
  -A FORWARD -i docker_gwbridge -o docker_gwbridge -j DROP
x -A DOCKER-INGRESS -p udp -m udp --dport 8081 -j ACCEPT
x -A DOCKER-INGRESS -p udp -m state --state RELATED,ESTABLISHED -m udp --sport 8081 -j ACCEPT
x -A DOCKER-INGRESS -p tcp -m tcp --dport 8080 -j ACCEPT
x -A DOCKER-INGRESS -p tcp -m state --state RELATED,ESTABLISHED -m tcp --sport 8080 -j ACCEPT
x -A DOCKER-INGRESS -j RETURN
  -A DOCKER-USER -j RETURN
  COMMIT`,
}

/** Returns the commands that change something on a host with these listings. */
async function removals(outputs: Record<string, string | Error>, tracked: ScriptedKernel['tracked'] = []) {
  const kernel = Object.assign(new ScriptedKernel(outputs), { tracked })
  await removeLeftovers(kernel, kernel)
  return kernel.take(/-restore|-batch|^umount|^rm|forget/)
}

for (const [version, marked] of Object.entries(rules)) {
  test(`removes the rules of swarm mode, and keeps those of bridges: ${version}`, async () => {
    const [script = '', ...others] = await removals({ 'iptables-save': marked.replace(/^../gm, '') })
    assert.deepEqual(others, [])
    assert.deepEqual(script.match(/(?<=^-D ).*/gm), marked.match(/(?<=^x -A ).*/gm))
    assert.equal(script.match(/^-X DOCKER-INGRESS\nCOMMIT$/gm)?.length, 2)
  })
}

test('removes the rules of an encrypted network over IPv6', async () => {
  const [rule = ''] = /OUTPUT .*0xd0c4e3.*/.exec(rules['Docker 28.5']) ?? []
  assert.deepEqual(await removals({ 'ip6tables-save': `*mangle\n-A ${rule}\nCOMMIT\n` }), [
    `ip6tables-restore --noflush -w 10\n*mangle\n-D ${rule}\nCOMMIT`,
  ])
})

test("keeps a user's rules, and the empty chain if one of them jumps to it", async () => {
  const saved = `*filter
:DOCKER-INGRESS - [0:0]
-A INPUT -s 10.201.0.0/24 -p udp -m udp --dport 4789 -j ACCEPT
-A INPUT -p udp -m udp --dport 4789 -m policy --dir in --pol none -j DROP
-A FORWARD -i eth1 -j DOCKER-INGRESS
-A DOCKER-INGRESS -j RETURN
COMMIT
*mangle
-A OUTPUT -p udp -m udp --dport 4500 -j MARK --set-xmark 0x7/0xffffffff
COMMIT`
  assert.deepEqual(await removals({ 'iptables-save': saved }), [
    'iptables-restore --noflush -w 10\n*filter\n-D DOCKER-INGRESS -j RETURN\nCOMMIT',
  ])
})

test("removes Docker's IPsec states and policies, and keeps another tunnel", async () => {
  const states = [
    'src 10.201.0.2 dst 10.201.0.1\\\tproto esp spi 0xb12b8bff reqid 13681891 mode transport\\\treplay-window 0 \\',
    'src 192.0.2.1 dst 192.0.2.2\\\tproto esp spi 0x000000c1 reqid 1 mode tunnel\\\treplay-window 0 \\',
  ]
  const policies = [
    'src 10.201.0.1/32 dst 10.201.0.2/32 proto udp dport 4789 \\\tdir out priority 0 ptype main \\\tmark 0xd0c4e3/0xffffffff \\',
    'src 192.0.2.1/32 dst 192.0.2.2/32 proto udp dport 4789 \\\tdir out priority 0 ptype main \\\tmark 0x7/0xffffffff \\',
  ]
  assert.deepEqual(await removals({ 'state list': states.join('\n'), 'policy list': policies.join('\n') }), [
    `ip -batch -
xfrm policy delete src 10.201.0.1/32 dst 10.201.0.2/32 proto udp dport 4789 dir out mark 13681891 mask 0xffffffff
xfrm state delete src 10.201.0.2 dst 10.201.0.1 proto esp spi 0xb12b8bff`,
  ])
})

test("removes the namespaces of swarm mode, and keeps a container's and a user's", async () => {
  const swarm = ['ingress_sbox', '1-gh3lokt6fj', 'lb_qz7ipggbz'].map((name) => `/run/docker/netns/${name}`)
  const others = ['/run/docker/netns/623fbb0d8d55', '/run/docker/netns/default', '/run/netns/1-mine']
  const mounts = [...swarm, ...others].map((path) => `nsfs ${path} nsfs rw 0 0`).join('\n')
  assert.deepEqual(await removals({ '/proc/mounts': mounts }), [
    `umount --lazy ${swarm.join(' ')}`,
    `rm -f ${swarm.join(' ')}`,
  ])
})

test('forgets the connections to former tasks, and keeps those to plain containers', async () => {
  const addresses = `3: docker0    inet 172.17.0.1/16 brd 172.17.255.255 scope global docker0
7: docker_gwbridge    inet 172.18.0.1/16 brd 172.18.255.255 scope global docker_gwbridge`
  const connections = ['172.18.0.2', '172.17.0.2', '172.18.0.3'].map((target) => aConnection('udp', target))
  assert.deepEqual(await removals({ 'address show': addresses }, connections), [
    'host: forget udp 172.18.0.2:80',
    'host: forget udp 172.18.0.3:80',
  ])
})

const failure = (stderr: string) => new CommandError('program', 'exit code 1', 1, stderr)

test('skips missing programs and kernel features', async () => {
  const outputs = {
    'tables-save': new CommandError('iptables-save', 'not found', undefined, '', true),
    xfrm: failure('Cannot open netlink socket: Protocol not supported'),
    connections: Object.assign(new Error('invalid argument'), { code: 'EINVAL' }),
  }
  assert.deepEqual(await removals(outputs), [])
})

test('throws if a listing or a removal fails', async () => {
  await assert.rejects(removals({ 'iptables-save': failure('Permission denied') }), /Permission denied/)
  const mounts = 'nsfs /run/docker/netns/ingress_sbox nsfs rw 0 0'
  await assert.rejects(
    removals({ '/proc/mounts': mounts, umount: failure('not supported') }),
    /not supported/,
  )
})
