import assert from 'node:assert/strict'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, afterEach, before, suite, test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import type { DockerCli } from '../../lib/clients/docker-cli.js'
import type { EngineKind } from '../../lib/engines/engine-command.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Hosts } from '../../lib/hosts/hosts.js'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'

export interface StandaloneOptions {
  /** `docker` uses the engines' own swarm mode, to prove that the expected results are Docker's. */
  readonly orchestrator: 'skep' | 'docker'
  /** The engine and role of the node that runs the containers. A task on another node resolves their names. */
  readonly engine: EngineKind
  readonly role: 'manager' | 'worker'
}

interface Container {
  readonly Config: object
  readonly HostConfig: { readonly NetworkMode: string }
  readonly NetworkSettings: {
    readonly Networks: Record<
      string,
      { NetworkID: string; IPAddress: string; Aliases: string[] | null; DriverOpts: object | null }
    >
  }
}

/** Defines the tests for the life cycle of standalone containers in attachable networks. */
export function describeStandalone({ orchestrator, engine, role }: StandaloneOptions): void {
  const skip = needs('cli', 'engine', 'nftables', 'conda', engine === 'podman' ? 'podman' : 'engine')
  suite(`standalone containers on a ${role} of ${orchestrator}, with ${engine}`, { skip }, () => {
    let hosts: Hosts
    let host: Host
    let cluster: TestCluster | undefined
    let manager: DockerCli
    let docker: DockerCli
    let observer: string
    let networkId: string

    before(async () => {
      hosts = await Hosts.create([{ engine: 'docker' }, { engine }])
      await hosts.startEngines()
      if (orchestrator === 'skep') cluster = await TestCluster.start(hosts.all)
      const first = hosts.host(1)
      host = hosts.host(2)
      manager = cluster?.node(1).docker ?? first.docker
      docker = cluster?.node(2).docker ?? host.docker
      await manager.ok(`swarm init --advertise-addr ${first.address}`)
      networkId = await createNetwork('--subnet 10.44.0.0/24 web')
      await manager.ok(
        'service create -d --no-resolve-image --name observer --endpoint-mode dnsrr --network web whoami',
      )
      observer = await eventually('the observer', async () => (await manager.ok('ps -q')).trim() || undefined)
      const token = (await manager.ok(`swarm join-token -q ${role}`)).trim()
      await docker.ok(`swarm join --token ${token} ${first.address}:2377`)
    })
    afterEach(async () => {
      const ids = (await docker.ok('ps -aq')).trim().replaceAll('\n', ' ')
      if (ids !== '') await docker.ok(`rm -f ${ids}`)
    })
    after(async () => {
      await cluster?.stop()
      await hosts?.stop()
    })

    const createNetwork = async (rest: string) =>
      (await manager.ok(`network create -d overlay --attachable ${rest}`)).trim()
    const run = (flags: string) => docker.ok(`run -d --name box --stop-signal KILL ${flags} whoami`)
    const api = () => cluster?.node(2).skepd ?? host
    const clientEnv = () => [
      `DOCKER_HOST=${cluster?.node(2).skepd.host ?? `unix://${host.socketPath}`}`,
      `DOCKER_CONFIG=${docker.config}`,
    ]
    const get = async <T>(path: string) => JSON.parse((await api().request('GET', path)).text) as T
    const inspect = (name = 'box') => get<Container>(`/containers/${name}/json`)
    const endpoint = async (name = 'box') => (await inspect(name)).NetworkSettings.Networks['web']
    const observe = (script: string) => hosts.host(1).shellIn(observer, `${script}; true`)
    const lookUp = async (name: string) =>
      (await observe(`nslookup -type=a ${name}`)).match(/10\.44\.\S+/g) ?? []
    const vanishes = (name: string) =>
      eventually(`${name} to vanish`, async () => (await lookUp(name)).length === 0)
    /** Waits until the other node resolves `name` to the container, and reaches it. */
    const resolves = (name: string, container = 'box') =>
      eventually(`${name} to lead to ${container}`, async () => {
        const address = (await endpoint(container))?.IPAddress
        assert.deepEqual(await lookUp(name), [address])
        return (await observe(`ping -c 1 -W 1 ${address}`)).includes(' 0% packet loss')
      })

    test('a container has its names while it runs', async () => {
      await run('--network web --network-alias db')
      await resolves('db')
      await docker.ok('stop box')
      await vanishes('db')
      assert.equal((await endpoint())?.IPAddress, '')
      await docker.ok('start box')
      await docker.ok('restart box')
      await resolves('db')
      // Docker 28.5 fails to rename a running container in an overlay network.
      const name = orchestrator === 'skep' ? 'crate' : 'box'
      if (name !== 'box') {
        await docker.ok(`rename box ${name}`)
        await resolves(name, name)
        await vanishes('box')
      }
      assert.match(await manager.ok('network inspect --verbose web'), new RegExp(`"Name": "${name}"`))
      await host.docker.ok(`kill ${name}`)
      await vanishes('db')
    })

    test('only a running container holds its fixed address and its port', async () => {
      const flags = '--network web --ip 10.44.0.77 -p 8088:80'
      await run(flags)
      await docker.ok(`create --name next --stop-signal KILL ${flags} whoami`)
      await docker.ok('stop box')
      await docker.ok('start next')
      await docker.ok('rm -f next')
      await docker.ok('start box')
      assert.equal((await endpoint())?.IPAddress, '10.44.0.77')
      assert.match(await docker.ok('port box'), /80\/tcp -> 0\.0\.0\.0:8088/)
      await resolves('box')
    })

    if (engine !== 'podman') {
      test('a port is published exactly at the address that the user chose', async () => {
        const places = ['0.0.0.0:81', '[::]:81', '0.0.0.0:82', '[::1]:83', '127.0.0.2:84', '172.17.0.1:85']
        await run(`--network web ${places.map((place) => `-p ${place}:80`).join(' ')}`)
        const open = [
          [host.address, 81],
          [host.address6, 81],
          ['172.17.0.1', 82],
          ['::1', 83],
          ['127.0.0.2', 84],
          ['172.17.0.1', 85],
        ] as const
        for (const [address, port] of open)
          await eventually(`port ${port} of ${address}`, () => host.ask(address, port))
        assert.equal(await host.ask(host.address6, 82), undefined)
        assert.equal(await host.ask('127.0.0.1', 84), undefined)
        assert.match(await docker.fails('run -d --network web -p 192.0.2.9:86:80 whoami'), /192\.0\.2\.9/)
      })
    }

    test('only a running container keeps its network from being removed', async () => {
      await createNetwork('brief')
      await run('--network brief')
      assert.match(await manager.fails('network rm brief'), /is in use by task/)
      assert.doesNotMatch(await manager.ok('network prune -f'), /brief/)
      await docker.ok('stop box')
      await manager.ok('network rm brief')
      await eventually('the network to go', async () => !(await docker.ok('network ls')).includes('brief'))
      assert.match(await docker.fails('start box'), /network \S+ not found/)
    })

    test('inspect and list show what the user asked for, and a copy works', async () => {
      await run(`--network ${networkId} --network-alias db`)
      const { Config, HostConfig, NetworkSettings } = await inspect()
      const shown = await endpoint()
      assert.deepEqual(Object.keys(NetworkSettings.Networks), ['web'])
      assert.deepEqual(
        [HostConfig.NetworkMode, shown?.NetworkID, shown?.Aliases?.[0], shown?.DriverOpts],
        [networkId, networkId, 'db', null],
      )
      const [listed] = await get<Container[]>('/containers/json')
      assert.equal(listed?.NetworkSettings.Networks['web']?.NetworkID, networkId)
      await docker.ok('rm -f box')
      const body = { ...Config, HostConfig, NetworkingConfig: { EndpointsConfig: NetworkSettings.Networks } }
      const created = await api().request('POST', '/containers/create?name=copy', { body })
      assert.equal(created.status, 201, created.text)
      await docker.ok('start copy')
      await resolves('db', 'copy')
    })

    if (orchestrator === 'skep' && engine !== 'podman') {
      test('a manager shows the networks and ports of a task as its own node does', async () => {
        const flags =
          '--constraint node.hostname==node-2 --stop-signal KILL --network web -p mode=host,target=80'
        await manager.ok(`service create -d --no-resolve-image --name far ${flags} whoami`)
        await eventually('the task to run', async () =>
          (await manager.ok('service ps far')).includes('->80/tcp'),
        )
        const line = `container inspect ${(await docker.ok('ps -q')).trim()}`
        assert.deepEqual(await manager.json(line), await docker.json(line))
        await manager.ok('service rm far')
        await eventually('its container to go', async () => (await docker.ok('ps -aq')) === '')
      })
    }

    test('a refused `run --rm` leaves no container', async () => {
      await manager.ok('network create -d overlay closed')
      assert.match(await docker.fails('run --rm --network closed whoami'), /not manually attachable/)
      assert.equal(await docker.ok('ps -aq'), '')
    })

    test('a restart policy brings a container back into its network', async () => {
      await run('--network web --restart always')
      await host.exec('kill', '-9', (await docker.ok('inspect -f {{.State.Pid}} box')).trim())
      await eventually(
        'the restart',
        async () => (await docker.ok('inspect -f {{.RestartCount}} box')) === '1\n',
      )
      await resolves('box')
    })

    // docs/reference/engines.md lists the limits of Podman.
    if (engine === 'podman') return

    test('running and stopped containers connect and disconnect', async () => {
      await run('--network bridge')
      await docker.ok('network connect --alias db --link observer:peer web box')
      await resolves('db')
      await eventually('the link', async () =>
        (await docker.ok('exec box nslookup -type=a peer')).includes('10.44.0.'),
      )
      assert.match(await docker.fails('network connect web box'), /box is already attached to network web/)
      const format = '{{.Id}},{{.Attachable}},{{.IPAM.Config|json}}'
      assert.equal(
        await docker.ok(`network inspect -f ${format} web`),
        `${networkId},true,[{"Gateway":"10.44.0.1","Subnet":"10.44.0.0/24"}]\n`,
      )
      await docker.ok('network disconnect web box')
      await vanishes('db')
      await docker.ok('stop box')
      await docker.ok('network connect --alias later web box')
      await docker.ok('start box')
      await resolves('later')
      await docker.ok('stop box')
      await docker.ok('network disconnect web box')
      assert.equal(await endpoint(), undefined)
    })

    test('a created container gets an alias in a network that it already has', async () => {
      // The engine behaves differently once it has the network.
      await run('--network web')
      await docker.ok('create --name again --network web whoami')
      await docker.ok('network connect --alias second web again')
      await docker.ok('start again')
      assert.match(
        await docker.ok('inspect -f {{.NetworkSettings.Networks.web.Aliases}} again'),
        /^\[second\b/,
      )
      await resolves('second', 'again')
    })

    test('the steps of a build reach services', async () => {
      const { code, stdout, stderr } = await docker.run(['build', '--network', 'web', '-'], {
        input: `FROM busybox\n${'RUN ping -c 1 -w 30 observer\n'.repeat(2)}`,
        env: { DOCKER_BUILDKIT: '0' },
      })
      assert.equal(code, 0, stdout + stderr)
    })

    test('a build holds its network until its client disconnects', async () => {
      await createNetwork('site')
      const context = join(host.dir, 'context')
      mkdirSync(context)
      writeFileSync(join(context, 'Dockerfile'), 'FROM busybox\nRUN sleep 1000\n')
      const line = ['docker', 'build', '--force-rm', '--network', 'site', context]
      const client = host.spawn('docker build', 'env', [...clientEnv(), 'DOCKER_BUILDKIT=0', ...line])
      await eventually('the step to run', async () => (await docker.ok('ps -q')) !== '')
      assert.match(await manager.fails('network rm site'), /is in use by task/)
      client.signal('SIGKILL')
      await eventually('the address to be free', () => manager.ok('network rm site'))
      await eventually('the networks to go', async () => !/site|build/.test(await docker.ok('network ls')))
      await eventually('the container to go', async () => (await docker.ok('ps -aq')) === '')
    })

    test('events name a network as inspect does', async () => {
      await run('--network web')
      const since = Date.now() / 1000
      await docker.ok('run --rm --network web busybox true')
      const range = `--since ${since} --until ${Date.now() / 1000}`
      const format = '{{.Action}},{{.Actor.ID}},{{.Actor.Attributes.type}}'
      const events = await docker.ok(`events ${range} --filter network=web --format ${format}`)
      assert.deepEqual(
        new Set(events.trim().split('\n')),
        new Set([`connect,${networkId},overlay`, `disconnect,${networkId},overlay`]),
      )
    })

    test('a macvlan network shows its driver, and a container has its MAC address and alias there', async () => {
      const mac = '02:11:22:33:44:66'
      for (const node of [manager, docker])
        await node.ok('network create --config-only --subnet 192.168.70.0/24 -o parent=eth0 lan-here')
      await manager.ok('network create -d macvlan --scope swarm --attachable --config-from lan-here lan')
      await run(`--network lan --network-alias nas --mac-address ${mac}`)
      await docker.ok('restart box')
      assert.match(await docker.ok('exec box ip link'), new RegExp(mac))
      assert.match(await docker.ok('exec box nslookup -type=a nas'), /192\.168\.70\./)
      assert.equal(await docker.ok('network ls --filter name=^lan$ --format {{.Driver}}'), 'macvlan\n')
    })

    test('Compose keeps unchanged containers, and replaces one that has a fixed address', async () => {
      const file = join(host.dir, 'compose.json')
      const networks = { default: {}, web: { ipv4_address: '10.44.0.88' } }
      const own = role === 'manager' ? { driver: 'overlay', attachable: true } : {}
      const app = { image: 'whoami', stop_signal: 'SIGKILL', networks }
      writeFileSync(
        file,
        JSON.stringify({
          name: 'shop',
          services: { app },
          networks: { default: own, web: { external: true } },
        }),
      )
      const compose = async (...args: string[]) => {
        await host.exec(
          'env',
          ...clientEnv(),
          condaProgram('docker-compose', '2.40'),
          '--file',
          file,
          ...args,
        )
        return docker.ok('ps -q')
      }
      const id = await compose('up', '-d')
      assert.equal(await compose('up', '-d'), id)
      assert.notEqual(await compose('up', '-d', '--force-recreate'), id)
      await resolves('app', 'shop-app-1')
      await resolves('shop-app-1', 'shop-app-1')
      await compose('down')
      assert.doesNotMatch(await manager.ok('network ls'), /shop_default/)
    })

    test('after a restart of the engine, containers with `--restart always` run, even stopped ones', async () => {
      await run('--network web --restart always --mac-address 02:11:22:33:44:55')
      await createNetwork('idle')
      await docker.ok('run -d --name stopped --stop-signal KILL --network idle --restart always whoami')
      await docker.ok('stop stopped')
      await host.restartEngine()
      await resolves('box')
      assert.match(await docker.ok('exec box ip link'), /02:11:22:33:44:55/)
      await eventually('the stopped container', async () => (await docker.ok('ps')).includes('stopped'))
    })

    test('a node that leaves the swarm disconnects its containers', async () => {
      await run('--network web')
      await resolves('box')
      await docker.ok('swarm leave --force')
      assert.equal(await endpoint(), undefined)
      assert.doesNotMatch(await docker.ok('exec box ip address'), /10\.44\./)
      assert.doesNotMatch(await docker.ok('network ls'), / web /)
      await vanishes('box')
    })
  })
}
