import assert from 'node:assert/strict'
import { generateKeyPairSync, sign } from 'node:crypto'
import { symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { importArchive } from '../../lib/images/busybox.js'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { cgroupParent } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { ImageRoot } from '../../lib/images/image.js'
import { findProgram, needs } from '../../lib/needs.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

/** No distribution packages the agent, so you must put its program into your PATH. */
const agent = findProgram('portainer-agent') ?? ''
const skip = agent === '' ? 'skipped: needs portainer-agent' : needs('cli', 'engine', 'netns', 'nftables')

const stack = `version: '3.2'
services:
  agent:
    image: portainer/agent:latest
    volumes:
      - /var/run/docker.sock:/var/run/docker.sock
      - /var/lib/docker/volumes:/var/lib/docker/volumes
    networks: [agent_network]
    ports:
      - { target: 9001, published: 9001, protocol: tcp, mode: host }
    deploy:
      mode: global
      placement:
        constraints: [node.platform.os == linux]
networks:
  agent_network: { driver: overlay, attachable: true }
`

/** Flags for curl. The agent trusts the first key that signs this text. */
function credentials(): readonly string[] {
  const { publicKey, privateKey } = generateKeyPairSync('ec', { namedCurve: 'P-256' })
  const signature = sign('md5', Buffer.from('Portainer-App'), { key: privateKey, dsaEncoding: 'ieee-p1363' })
  return [
    `-HX-PortainerAgent-PublicKey: ${publicKey.export({ type: 'spki', format: 'der' }).toString('hex')}`,
    `-HX-PortainerAgent-Signature: ${signature.toString('base64').replaceAll('=', '')}`,
  ]
}

/** Starts skepd under the name dockerd. @returns the path of its socket. */
async function startAsDockerd(host: Host): Promise<string> {
  const dockerd = join(host.dir, 'dockerd')
  symlinkSync(skepdPath, dockerd)
  await host.exec('rm', '/run/docker.sock')
  const daemon = host.spawn('dockerd', process.execPath, [dockerd, '--cgroup-parent', cgroupParent(host.dir)])
  await eventually('skepd to listen', () =>
    daemon.log().includes('API listen on unix:///var/run/docker.sock'),
  )
  return host.path('run/docker.sock')
}

test("Portainer's agent works with skepd beside the engine, and in its place", { skip }, async (t) => {
  const hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker-20' }])
  t.after(() => hosts.stop())
  for (const host of hosts.all)
    await host.exec('sh', '-ec', 'mount -t tmpfs tmpfs /var/lib; mkdir -p /var/lib/docker/volumes')
  await hosts.host(1).startEngine()
  const beside = await Skepd.start({ engine: 'auto', wrap: hosts.host(1).wrap })
  t.after(() => beside.stop())
  const inPlace = await startAsDockerd(hosts.host(2))
  const [one, two] = [new DockerCli(beside.host), new DockerCli(`unix://${inPlace}`)]
  for (const docker of [one, two]) t.after(() => docker.dispose())

  const root = new ImageRoot()
  root.add(agent, '/agent')
  const image = root.pack()
  for (const socket of [beside.socketPath, inPlace])
    await importArchive(socket, image, 'portainer/agent:latest', ['CMD ["/agent"]'])
  await one.ok('swarm init')
  await two.ok(
    `swarm join --token ${(await one.ok('swarm join-token -q manager')).trim()} ${hosts.host(1).address}`,
  )
  await one.ok('stack deploy -c - portainer', stack)

  const flags = [
    '-fsSk',
    '--noproxy',
    '*',
    '--max-time',
    '60',
    '-w',
    ' HTTP/%{http_version}',
    ...credentials(),
  ]
  const get = (host: Host, path: string) =>
    hosts.outside.exec('curl', ...flags, `https://${host.address}:9001${path}`)
  const assertLists = async (host: Host) => {
    assert.equal((await get(host, '/nodes')).match(/"Hostname":"host-[12]"/g)?.length, 2)
    assert.match(await get(host, '/services'), /"Name":"portainer_agent"[^]* HTTP\/2$/)
    // The agent collects these from the agents of all nodes.
    assert.equal((await get(host, '/containers/json')).match(/"NodeName":"host-[12]"/g)?.length, 2)
  }
  for (const host of hosts.all) {
    await eventually(
      'both agents',
      async () => (await get(host, '/agents')).match(/host-[12]/g)?.length === 2,
    )
  }
  for (const host of hosts.all) await assertLists(host)

  await beside.restart('SIGKILL')
  await eventually('a leader', () => one.ok('node ls'))
  for (const host of hosts.all) await assertLists(host)
  const tasks = await one.ok('service ps portainer_agent --format {{.DesiredState}}')
  assert.equal(tasks, 'Running\nRunning\n', 'no agent has exited')
})
