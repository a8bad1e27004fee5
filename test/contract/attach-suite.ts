import assert from 'node:assert/strict'
import { spawnSync } from 'node:child_process'
import { mkdirSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, describe, it } from 'node:test'
import { NetworkPlugin } from '../../src/worker/dataplane/attach/index.js'
import type { DataPath } from '../../src/worker/dataplane/interface.js'
import { openDataPath } from '../../src/worker/dataplane/node-network.js'
import type { DockerEngine } from '../../src/worker/engine/index.js'
import { silentLog } from '../../src/env/log.js'
import { systemEnv } from '../../src/env/system.js'
import { EngineApi } from '../../src/worker/engine/api.js'
import { DockerExecutor, type AssignedTask, type Controller } from '../../src/worker/executor/index.js'
import type { ContainerSpec, PortConfig } from '../../src/model/spec/index.js'
import { eventually, waitTimeoutMs } from '../lib/eventually.js'
import { openReadyEngine } from '../lib/engines/open-engine.js'
import { image } from './engine-bed.js'
import { aTask, dependencies } from './executor-suite.js'

const never = new AbortController().signal

/** An engine that runs in this process's network namespace (see `enterOwnNetwork`). */
export interface AttachedEngine {
  readonly socketPath: string
  importBusybox(...tags: string[]): Promise<void>
  /** Kills the engine and starts it again. Absent for engines whose containers do not depend on a daemon. */
  restart?(): Promise<void>
  stop(): Promise<void>
}

type Place = AssignedTask['networks'][number]

/**
 * Returns an attachment to an overlay network with the subnets 10.`number`.0.0/24 and, with IPv6, fd00:`number`::/64.
 */
function place(number: number, host: number, spec: Partial<Place['network']['spec']> = {}): Place {
  const ipv6 = spec.EnableIPv6 === true
  return {
    network: {
      id: `attached${number}x${process.pid}`.padEnd(25, 'x'),
      spec: { Name: `net${number}`, Driver: 'overlay', ...spec },
      driverState: {
        name: 'overlay',
        options: { 'com.docker.network.driver.overlay.vxlanid_list': String(9_000_000 + number) },
      },
      ipam: {
        driver: 'default',
        configs: [
          { subnet: `10.${number}.0.0/24`, gateway: `10.${number}.0.1` },
          ...(ipv6 ? [{ subnet: `fd00:${number}::/64`, gateway: `fd00:${number}::1` }] : []),
        ],
      },
    },
    addresses: [`10.${number}.0.${host}/24`, ...(ipv6 ? [`fd00:${number}::${host}/64`] : [])],
    aliases: [],
  }
}

/** The contract for setting up containers' interfaces, which every engine must meet with the real data path. */
export function attachSuite(name: string, open: () => Promise<AttachedEngine>): void {
  describe(`interfaces of containers: ${name}`, () => {
    const env = systemEnv(silentLog)
    let host: AttachedEngine
    let engine: DockerEngine
    let dataPath: DataPath
    let plugin: NetworkPlugin
    let executor: DockerExecutor
    let dataRoot = ''
    const controllers: Controller[] = []

    /** Starts the data path and the network plugin, as skepd does when it starts. */
    const startDaemon = async () => {
      dataPath = await openDataPath({ env, stateDir: dataRoot, addr: '10.200.0.2' })
      // The firewall rules need tables from the managers, even empty ones.
      await dataPath.setTables({ nodeId: 'node1', port: 4789, nodes: new Map(), networks: new Map() })
      plugin = await NetworkPlugin.start({
        env,
        dataPath,
        recordsPath: join(dataRoot, 'engine-networks.json'),
      })
    }
    const openExecutor = () => {
      executor = new DockerExecutor(env, engine, {
        hostname: 'host1',
        labels: [],
        genericResources: [],
        dataRoot,
        dataPath,
      })
    }
    const stopDaemon = async () => {
      await executor?.close()
      await plugin?.stop()
      await dataPath?.close()
    }

    before(async () => {
      dataRoot = mkdtempSync(join(tmpdir(), 'skep-attach-'))
      mkdirSync(dataRoot, { recursive: true })
      await startDaemon()
      host = await open()
      await host.importBusybox(image)
      engine = await openReadyEngine(env, host.socketPath)
      openExecutor()
      assert.equal(await executor.dataPathProblem(never), undefined)
    })
    afterEach(async () => {
      for (const controller of controllers.splice(0)) await controller.remove(never)
    })
    after(async () => {
      await stopDaemon()
      await engine?.close()
      await host?.stop()
      if (dataRoot !== '') rmSync(dataRoot, { recursive: true, force: true })
    })

    const start = async (
      networks: readonly Place[],
      spec: ContainerSpec = {},
      ports: readonly PortConfig[] = [],
    ) => {
      const task = aTask(
        { Image: image, Command: ['sleep', '1000'], StopSignal: 'SIGKILL', ...spec },
        { networks, ports },
      )
      const controller = executor.controller(task, dependencies())
      controllers.push(controller)
      await controller.prepare(never)
      await controller.start(never)
      const { containerId = '' } = (await controller.containerStatus()) ?? {}
      return {
        task,
        controller,
        containerId,
        /** Runs a command in the container and returns its output. Throws if the command fails. */
        inside: async (...line: string[]): Promise<string> => {
          // Looks up the PID again, because the container may have been restarted since the controller's last step.
          const { State } = await new EngineApi(engine).inspectContainer(containerId)
          return run('nsenter', '--target', String(State.Pid), '--net', '--mount', ...line)
        },
      }
    }

    it('are only eth0, for the overlay network and for outbound traffic', async () => {
      const { inside, controller } = await start([place(71, 11)], { Command: ['httpd', '-f'] })
      // This step gives the routes their MTU.
      await controller.listening?.(never, () => undefined)
      const addresses = await inside('ip', '-o', '-4', 'addr', 'show', 'scope', 'global')
      assert.match(addresses, /^\d+: eth0 +inet 10\.71\.0\.11\/24 .*\n$/)
      assert.equal(/^default via (\S+) dev eth0/m.exec(await inside('ip', 'route'))?.[1], gatewayAddress())
      // The container's own `ip` shows no MTU.
      const readRoute = (address: string) =>
        run('nsenter', `--net=${dataPath.endpoints()[0]?.sandbox}`, 'ip', 'route', 'get', address)
      // Traffic to addresses in the same subnet also goes through the gateway.
      for (const other of ['10.71.0.99', '10.71.0.199']) {
        assert.match(readRoute(other), /via 10\.71\.0\.1 dev eth0.*mtu 1450/s)
      }
      assert.match(await inside('ip', 'link', 'show', 'eth0'), /mtu 1500/)
      assert.doesNotMatch(readRoute('192.0.2.1'), /mtu/)
      for (const gateway of ['10.71.0.1', gatewayAddress()]) await inside('ping', '-c1', '-W5', gateway)
    })

    it('have their default gateway in their own subnet if they may add routes', async () => {
      const { inside } = await start([place(71, 15)], { CapabilityAdd: ['CAP_NET_ADMIN'] })
      assert.match(await inside('ip', 'route'), /^default via 10\.71\.0\.1 dev eth0/m)
    })

    const gatewayAddress = () => dataPath.gateway?.subnets[0].gateway ?? 'none'

    it('reach other containers of their network only', async () => {
      const web = await start([place(71, 12)])
      const peer = await start([place(71, 13)])
      const stranger = await start([place(72, 12)])
      await peer.inside('ping', '-c1', '-W5', '10.71.0.12')
      await assert.rejects(stranger.inside('ping', '-c1', '-W1', '10.71.0.12'))
      const [outer] =
        dataPath.endpoints().find(({ taskId }) => taskId === web.task.id)?.gatewayAddresses ?? []
      await assert.rejects(stranger.inside('ping', '-c1', '-W1', outer ?? assert.fail()))
    })

    it('exist for each of several networks, with IPv6 where a network has it', async () => {
      const { inside } = await start([place(73, 11, { EnableIPv6: true }), place(74, 11)])
      const addresses = await inside('ip', '-o', 'addr', 'show')
      for (const address of ['10.73.0.11/24', 'fd00:73::11/64', '10.74.0.11/24']) {
        assert.ok(addresses.includes(address), `${address} in ${addresses}`)
      }
      for (const gateway of ['10.73.0.1', 'fd00:73::1', '10.74.0.1', gatewayAddress()]) {
        await inside('ping', '-c1', '-W5', gateway)
      }
      assert.match(await inside('ip', '-6', 'route', 'get', 'fd00:73::99'), /via fd00:73::1/)
      assert.doesNotMatch(await inside('ip', '-6', 'route'), /^default/m)
      assert.match(await inside('ip', 'route'), /^default .* dev eth0/m)
    })

    it('have Docker’s DNS server address and the user’s resolver options', async () => {
      const { task, inside } = await start([place(71, 14)], {
        DNSConfig: { Nameservers: ['10.9.9.9'], Search: ['example.org'], Options: ['ndots:2'] },
      })
      const lines = (await inside('cat', '/etc/resolv.conf')).match(/^\w.*/gm)
      assert.deepEqual(lines?.toSorted(), ['nameserver 127.0.0.11', 'options ndots:2', 'search example.org'])
      const endpoint = dataPath.endpoints().find(({ taskId }) => taskId === task.id)
      assert.deepEqual(endpoint?.dnsServers, ['10.9.9.9'])
    })

    it('have no gateway endpoint if the network is internal', async () => {
      const { inside } = await start([place(75, 11, { Internal: true })])
      await inside('ping', '-c1', '-W5', '10.75.0.1')
      assert.doesNotMatch(await inside('ip', 'route'), /default|172\./)
    })

    it('have a gateway endpoint for the routing mesh, but no outbound access, if the network is internal', async () => {
      const { inside } = await start([place(75, 12, { Internal: true }), place(76, 12, { Ingress: true })])
      assert.match(await inside('ip', 'route'), /^default via 172\.\d+\.0\.1/m)
      await assert.rejects(inside('ping', '-c1', '-W1', '10.200.0.2'), 'the host cannot be reached')
    })

    it('consist of only the gateway endpoint if a published task has no network', async () => {
      const ingress = place(76, 11, { Ingress: true })
      const { task, inside } = await start([ingress])
      assert.match(await inside('ip', '-o', '-4', 'addr', 'show'), /eth0 +inet 172\./)
      assert.match(await inside('ip', 'route'), /^default via 172\.\d+\.0\.1 dev eth0/m)
      assert.deepEqual(
        dataPath.endpoints().flatMap(({ taskId, networkId }) => (taskId === task.id ? [networkId] : [])),
        ['gateway'],
      )
    })

    it('have their host-mode ports', async () => {
      const port = (TargetPort: number, PublishedPort?: number): PortConfig => ({
        Protocol: 'tcp',
        TargetPort,
        PublishMode: 'host',
        ...(PublishedPort !== undefined && { PublishedPort }),
      })
      const { controller } = await start([place(71, 15)], {}, [port(80, 8080), port(81)])
      const [web, other] = [...(await controller.portStatus())].sort(
        (a, b) => (a.TargetPort ?? 0) - (b.TargetPort ?? 0),
      )
      assert.deepEqual(web, port(80, 8080))
      assert.ok((other?.PublishedPort ?? 0) >= 32768)
      await assert.rejects(start([place(71, 16)], {}, [port(80, 8080)]), /port is already allocated/)
    })

    it('count as serving only once the container listens', async () => {
      const listen = 'httpd -p 127.0.0.1:90; sleep 2; touch /listens; exec httpd -f -p 80'
      const port: PortConfig = { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' }
      const spec = { Command: ['sh', '-c', listen] }
      for (const ports of [[port], []]) {
        const { controller, inside } = await start([place(71, 18)], spec, ports)
        await controller.listening?.(never, () => undefined)
        await inside('test', '-e', '/listens')
        await controller.remove(never)
      }
    })

    it('never count as serving if the container ends before it listens', async () => {
      const port: PortConfig = { Protocol: 'tcp', TargetPort: 80, PublishMode: 'host' }
      const { controller } = await start([place(71, 18)], { Command: ['sleep', '1'] }, [port])
      await controller.wait(never)
      await assert.rejects(async () => controller.listening?.(AbortSignal.timeout(1000), () => undefined))
    })

    it('count as serving once the container is healthy, even if it listens on no port', async () => {
      const Healthcheck = { Test: ['CMD', 'true'], Interval: 100_000_000 }
      const { controller } = await start([place(71, 18)], { Healthcheck })
      await controller.listening?.(AbortSignal.timeout(waitTimeoutMs), () => undefined)
      await controller.remove(never)
    })

    it('come back after a restart of the container and of skepd', async () => {
      const { task, inside, containerId } = await start([place(71, 17)])
      await stopDaemon()
      await startDaemon()
      openExecutor()
      controllers.splice(0, 1, executor.controller(task, dependencies()))
      await inside('ping', '-c1', '-W5', '10.71.0.1')
      const { status } = await engine.call({ method: 'POST', path: `/containers/${containerId}/restart?t=0` })
      assert.equal(status, 204)
      await inside('ping', '-c1', '-W5', '10.71.0.1')
      await inside('ping', '-c1', '-W5', gatewayAddress())
    })

    it('are replaced after the engine was killed', async (t) => {
      if (host.restart === undefined) return t.skip('this engine has no daemon')
      await start([place(71, 20)])
      await host.restart()
      await eventually('the interfaces of the lost container to go', () => dataPath.endpoints().length === 0)
      const { inside } = await start([place(71, 20)])
      for (const gateway of ['10.71.0.1', gatewayAddress()]) await inside('ping', '-c1', '-W5', gateway)
    })

    it('are replaced after somebody removed all unused networks', async () => {
      await engine.call({ method: 'POST', path: '/networks/prune' })
      const { inside } = await start([place(71, 19)])
      for (const gateway of ['10.71.0.1', gatewayAddress()]) await inside('ping', '-c1', '-W5', gateway)
    })

    it('leave nothing behind', async () => {
      const { controller } = await start([place(77, 11), place(78, 11)])
      assert.equal(dataPath.endpoints().length, 2)
      await controller.remove(never)
      await executor.removeNetworks()
      assert.deepEqual(dataPath.endpoints(), [])
      const { body } = await engine.call({ method: 'GET', path: '/networks' })
      assert.doesNotMatch(body.toString('utf8'), /skep/)
      await dataPath.closeGateway()
      assert.equal(run('ip', 'netns').trim(), '')
      assert.doesNotMatch(run('ip', 'link'), /sk[cgo][0-9a-f]/)
    })
  })
}

function run(program: string, ...args: string[]): string {
  const { status, stdout, stderr } = spawnSync(program, args, { encoding: 'utf8' })
  if (status !== 0) throw new Error(`${program} ${args.join(' ')}: ${stderr}${stdout}`)
  return stdout
}
