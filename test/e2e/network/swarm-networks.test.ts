import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { test } from 'node:test'
import { promisify } from 'node:util'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

interface Container {
  readonly NetworkSettings: {
    readonly Networks: Readonly<Record<string, { IPAddress: string; GlobalIPv6Address: string }>>
  }
}

test(
  'networks of the swarm with every kind of configuration',
  { skip: needs('cli', 'engine') },
  async (t) => {
    const dockerd = await Dockerd.start()
    t.after(() => dockerd.stop())
    await dockerd.importBusybox()
    const skepd = await Skepd.start({
      engine: dockerd.host,
      wrap: (...command) => dockerd.inside(...command),
    })
    const docker = new DockerCli(skepd.host)
    t.after(async () => {
      docker.dispose()
      await skepd.stop()
    })
    await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')
    const exec = (script: string) => promisify(execFile)(...dockerd.inside('sh', '-euc', script))
    const placeIn = async (network: string) => {
      await docker.ok(
        `service create -d --no-resolve-image --name in-${network} --network ${network} busybox sleep 1000`,
      )
      return eventually(`a container in ${network}`, async () => {
        const id = (await docker.ok(`ps -q --filter name=in-${network}`)).trim()
        if (id === '') return undefined
        const [container] = (await docker.json(`inspect ${id}`)) as Container[]
        return container?.NetworkSettings.Networks[network]
      })
    }

    await t.test('macvlan, with a configuration that each node has', async () => {
      await docker.ok('network create --config-only --subnet 192.168.70.0/24 -o parent=eth0 lan-here')
      await docker.ok('network create -d macvlan --scope swarm --internal --config-from lan-here lan')
      const place = await placeIn('lan')
      assert.match(place.IPAddress, /^192\.168\.70\./)
      const engine = new DockerCli(dockerd.host)
      t.after(() => engine.dispose())
      assert.equal(
        await engine.ok('network ls --filter driver=macvlan --format {{.Name}},{{.Internal}}'),
        'lan,true\n',
      )
      await docker.ok('network create -d macvlan --scope swarm --config-from nosuch lost')
      await docker.ok('service create -d --no-resolve-image --name lost --network lost busybox sleep 1000')
      await eventually('the reason', async () =>
        (await docker.ok('service ps --no-trunc lost')).includes('create its configuration network nosuch'),
      )
      await docker.ok('service rm in-lan lost')
    })

    await t.test('the routing mesh reaches a task whose default route leads elsewhere', async () => {
      await docker.ok('network create -d bridge --scope swarm --subnet 192.168.71.0/24 lan2')
      await docker.ok('network create -d overlay app')
      const cases = { 8081: ['bridge'], 8082: ['lan2'], 8083: ['app', 'lan2'], 8084: ['app', 'bridge'] }
      // The host's own connections get an address of docker_gwbridge, so the client must be outside.
      await exec(
        `ip netns add client; ip link add outside type veth peer name eth0 netns client
        ip addr add 192.168.72.1/24 dev outside; ip link set outside up
        ip -n client addr add 192.168.72.2/24 dev eth0; ip -n client link set eth0 up`,
      )
      for (const [port, networks] of Object.entries(cases)) {
        const flags = `--name at-${port} -p ${port}:80 --stop-signal KILL --network ${networks.join(' --network ')}`
        await docker.ok(`service create -d --no-resolve-image ${flags} busybox httpd -f -h /etc`)
      }
      for (const port of Object.keys(cases)) {
        const get = `ip netns exec client busybox timeout 2 busybox wget -Y off -qO- 192.168.72.1:${port}/hostname`
        await eventually(`a response at ${port}`, () => exec(get))
        const id = (await docker.ok(`ps -q --filter name=at-${port}`)).trim()
        assert.match(await docker.ok(`exec ${id} ip route`), /^default via (172\.17\.0|192\.168\.71)\.1 /)
      }
      await docker.ok(`service rm at-${Object.keys(cases).join(' at-')}`)
    })

    await t.test('IPv4 and IPv6', async () => {
      await docker.ok('network create -d overlay --ipv6 --subnet 10.71.0.0/24 --subnet 2001:db8:71::/64 both')
      const place = await placeIn('both')
      assert.match(place.IPAddress, /^10\.71\.0\./)
      assert.match(place.GlobalIPv6Address, /^2001:db8:71::/)
      const [service] = (await docker.json('service inspect in-both')) as {
        Endpoint: { VirtualIPs: { Addr: string }[] }
      }[]
      assert.deepEqual(
        service?.Endpoint.VirtualIPs.map(({ Addr }) => Addr),
        ['10.71.0.2/24', '2001:db8:71::2/64'],
      )
      await docker.ok('service rm in-both')
    })

    await t.test('another ingress network', async () => {
      // Use the API, because the CLI would ask for confirmation.
      assert.equal((await skepd.request('DELETE', '/networks/ingress')).status, 204)
      assert.match(
        await docker.fails('service create -d --name web -p 8080:80 busybox sleep 1000'),
        /service needs ingress network, but no ingress network is present/,
      )
      await docker.ok('network create -d overlay --ingress --subnet 10.72.0.0/16 --gateway 10.72.0.2 mesh')
      await docker.ok('service create -d --no-resolve-image --name web -p 8080:80 busybox sleep 1000')
      const [service] = (await docker.json('service inspect web')) as {
        Endpoint: { VirtualIPs: { Addr: string }[] }
      }[]
      assert.match(service?.Endpoint.VirtualIPs[0]?.Addr ?? '', /^10\.72\.0\.\d+\/16$/)
    })
  },
)
