import assert from 'node:assert/strict'
import { describe, it } from 'node:test'
import { createUnlockKey, defaultNodeExpiryMs, formatUnlockKey } from '../../../src/ca/index.js'
import { nodeState } from '../../../src/migrate/host/stage.js'
import { importObjects } from '../../../src/migrate/plan/objects.js'
import { vxlanIdsOption } from '../../../src/model/objects.js'
import { firstVxlanId } from '../../../src/model/networks/reserved-ranges.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { refreshAddresses } from '../../../src/node/cluster-port/addresses.js'
import { assertKeepsTasks, takeOver } from '../../lib/fakes/imported-swarm.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { aPlan, RecordedSwarm } from './fixture.js'

const byId = <T extends { readonly id: string }>(objects: readonly T[], id: string): T =>
  objects.find((object) => object.id === id) ?? assert.fail(id)

describe("the import of Docker's objects", () => {
  it('keeps the identity of the swarm, and its removed nodes', () => {
    const swarm = new RecordedSwarm()
    const key = createUnlockKey(new SimulatedEnv())
    swarm.objects.unlockKey = formatUnlockKey(key)
    swarm.hidden.rootKeyPem = 'KEY'
    swarm.hidden.removedNodes.set('known', 5).set('unknown', undefined)
    const { ID, JoinTokens, TLSInfo } = swarm.objects.swarm
    const cluster = byId(importObjects(swarm, 1000).clusters, ID)
    assert.deepEqual(cluster.rootCa, { certPem: TLSInfo.TrustRoot, keyPem: 'KEY', lastForcedRotation: 0 })
    assert.deepEqual(cluster.joinTokens, { worker: JoinTokens.Worker, manager: JoinTokens.Manager })
    assert.equal(cluster.unlockKey, key.toString('base64'))
    assert.deepEqual(cluster.blacklistedCertificates, { known: 5, unknown: 1000 + defaultNodeExpiryMs })
  })

  it("keeps roles, and prefers a manager's advertised address", () => {
    const swarm = new RecordedSwarm()
    swarm.addNode('w1')
    swarm.node('m1').Status.Addr = '0.0.0.0'
    assert.deepEqual(
      importObjects(swarm, 0).nodes.map(({ id, role, status }) => `${id} ${role} ${status.addr}`),
      ['m1 manager 10.200.0.2', 'w1 worker 10.200.0.3'],
    )
  })

  it('schedules a job that already has the label skep.cron', () => {
    const swarm = new RecordedSwarm()
    const service = swarm.service('paused')
    const Spec = { ...service.Spec, Mode: { GlobalJob: {} }, Labels: { 'skep.cron': '@daily' } }
    Object.assign(service, { Spec, UpdatedAt: '2026-01-01T12:00:00Z' })
    const { cron } = byId(importObjects(swarm, 0).services, service.ID)
    assert.deepEqual(cron, { handled: [{ fromMs: 0, untilMs: Date.UTC(2026, 0, 2) }] })
  })

  it('keeps the values of secrets and configs, logins, and previous specs', () => {
    const swarm = new RecordedSwarm()
    const { ID } = swarm.service('paused')
    swarm.hidden.logins.set(ID, { current: 'new', previous: 'old' })
    const { secrets, configs, services, revisions, tasks } = importObjects(swarm, 0)
    assert.deepEqual(
      [...secrets, ...configs].map(({ spec }) => atob(spec.Data ?? '')),
      ['hunter2', 'debug = true'],
    )
    const { registryAuth, previousRegistryAuth, previousSpec, updateStatus } = byId(services, ID)
    assert.deepEqual([registryAuth, previousRegistryAuth, updateStatus?.state], ['new', 'old', 'paused'])
    assert.deepEqual(
      revisions.map(({ serviceId, spec }) => [serviceId, spec]),
      [[ID, previousSpec]],
    )
    const old = byId(tasks, swarm.task('paused').ID)
    assert.deepEqual([old.spec, old.specVersion], [previousSpec?.TaskTemplate, undefined])
  })

  it("keeps subnets, ranges and gateways, but none of Docker's VXLAN IDs", () => {
    const swarm = new RecordedSwarm()
    const { networks } = importObjects(swarm, 0)
    const named = (name: string) => byId(networks, swarm.network(name).Id)
    assert.deepEqual(named('ranged').ipam?.configs, [
      { subnet: '10.9.0.0/16', range: '10.9.5.0/24', gateway: '10.9.0.254' },
    ])
    assert.deepEqual(named('sealed').spec.Options, { encrypted: '' })
    assert.deepEqual([named('lan').spec.ConfigFrom?.Network, named('lan').ipam], ['lan-config', undefined])
    const ids = networks.flatMap(({ driverState }) => driverState?.options[vxlanIdsOption] ?? []).map(Number)
    assert.equal(new Set(ids.filter((id) => id >= firstVxlanId)).size, 5)
  })

  it('gives a task the image and the volumes that its own host reports, and no other host', () => {
    const swarm = new RecordedSwarm()
    const taskId = swarm.task('db').ID
    const own = swarm.inventory('m1').taskContainers.find((one) => one.taskId === taskId) ?? assert.fail()
    own.imageId = 'sha256:old'
    swarm.addNode('w1')
    swarm
      .inventory('w1')
      .taskContainers.push({ taskId, imageId: 'evil', volumes: [{ name: 'data', target: '/x' }] })
    assert.deepEqual(byId(importObjects(swarm, 0).tasks, taskId).migrated, {
      imageId: 'sha256:old',
      volumes: [{ name: own.volumes[0]?.name, target: '/cache' }],
    })
  })

  it('ends a task that Docker is stopping, and drops one that it is removing', () => {
    const swarm = new RecordedSwarm()
    const [stopping, removed] = [swarm.task('db'), swarm.task('dual')]
    stopping.DesiredState = 'shutdown'
    removed.DesiredState = 'remove'
    const { tasks } = importObjects(swarm, 0)
    const { status, migrated } = byId(tasks, stopping.ID)
    assert.deepEqual([status.state, migrated], [TaskState.Shutdown, undefined])
    assert.ok(!tasks.some(({ id }) => id === removed.ID))
  })
})

describe('the control loops after an import', () => {
  it('replace no task, run no job again, and keep ports and virtual IPs', async () => {
    const swarm = new RecordedSwarm()
    const view = await takeOver(swarm)
    assertKeepsTasks(swarm, view)
    for (const { ID, Endpoint: { Ports = [], VirtualIPs = [] } = {} } of swarm.objects.services) {
      const { ports, virtualIPs } = view.services.get(ID)?.endpoint ?? assert.fail()
      assert.deepEqual(ports, Ports)
      assert.deepEqual(
        virtualIPs.map(({ addr }) => addr).filter(Boolean),
        VirtualIPs.map(({ Addr }) => Addr).filter(Boolean),
      )
    }
  })

  it('run a global job that Docker has given up on no node again', async () => {
    const swarm = new RecordedSwarm()
    swarm.addNode('w1')
    const task = swarm.task('sweep')
    for (const spec of [swarm.template('sweep'), task.Spec])
      spec.RestartPolicy = { Condition: 'on-failure', MaxAttempts: 2 }
    task.DesiredState = 'shutdown'
    task.Status.State = 'failed'
    swarm.objects.tasks.push({ ...task, ID: 'sweep-w1', NodeID: 'w1' })
    const { tasks } = await takeOver(swarm)
    assert.equal(tasks.by('service', swarm.service('sweep').ID).length, 2)
  })

  const recordsOf = async (swarm: RecordedSwarm) =>
    (await takeOver(swarm)).localVolumes
      .list()
      .map(({ source, nodeId, users }) => [source, nodeId, ...users].join(' '))
      .sort()

  it('know where the data is, also the volumes and paths of a service without replicas', async () => {
    const swarm = new RecordedSwarm()
    swarm.addNode('w1')
    swarm.container('idle').Mounts?.push({ Type: 'bind', Source: '/srv/idle/', Target: '/files' })
    Object.assign(swarm.inventory('w1'), { volumes: ['archive', 'data'], paths: ['/srv/idle'] })
    assert.deepEqual(await recordsOf(swarm), ['/srv/idle w1 idle.1', 'archive w1 idle.1', 'data m1 db.1'])
  })

  it('declare a bind mount as data if a host has files there', async () => {
    const swarm = new RecordedSwarm()
    const bind = (Source: string) => ({ Type: 'bind', Source, Target: Source })
    swarm.container('db').Mounts?.push(bind('/full'), bind('/empty'))
    Object.assign(swarm.inventory('m1'), { paths: ['/full'] })
    const [db] = (await takeOver(swarm)).services.by('name', 'db')
    assert.equal(db?.spec.Labels?.['skep.data'], '/full')
  })

  it('do not choose between two copies', async () => {
    const swarm = new RecordedSwarm()
    swarm.addNode('w1')
    for (const { volumes } of swarm.inventories.values()) volumes.push('archive')
    assert.deepEqual(await recordsOf(swarm), ['data m1 db.1'])
  })

  it('start a replica that has just crashed on its data, not where Docker was going to', async () => {
    const swarm = new RecordedSwarm()
    swarm.addNode('w1')
    const crashed = swarm.task('db')
    swarm.crash(crashed, 'w1')
    const view = await takeOver(swarm)
    assert.equal(view.tasks.get(`${crashed.ID}+`)?.nodeId, 'm1')
    assert.deepEqual(await recordsOf(swarm), ['data m1 db.1'])
  })

  /** Adds an IPv6 subnet, as Docker 20.10 shows it. */
  const dualStack = () => {
    const swarm = new RecordedSwarm()
    swarm.network('dual').IPAM?.Config?.push({ Subnet: 'fd00:8::/64', Gateway: 'fd00:8::1' })
    return swarm
  }

  it('give a task in a dual-stack network its second address', async () => {
    const swarm = dualStack()
    // The scheduler would place no task on this node.
    swarm.node('m1').Spec.Availability = 'pause'
    const view = await takeOver(swarm)
    assertKeepsTasks(swarm, view)
    assert.deepEqual(view.tasks.get(swarm.task('dual').ID)?.networks, [
      { networkId: swarm.network('dual').Id, addresses: ['10.8.0.2/24', 'fd00:8::2/64'], aliases: ['both'] },
    ])
  })

  it('keep the IPv6 address of a task that Docker gave no other', async () => {
    const swarm = dualStack()
    const task = swarm.task('dual')
    task.NetworksAttachments?.[0]?.Addresses?.splice(0, 1, 'fd00:8::6/64')
    const { networks = [] } = (await takeOver(swarm)).tasks.get(task.ID) ?? {}
    assert.deepEqual(networks[0]?.addresses, ['10.8.0.2/24', 'fd00:8::6/64'])
  })

  it('give new tasks no address that an imported task or service has', async () => {
    const swarm = dualStack()
    for (const name of ['db', 'dual']) swarm.service(name).Spec.Mode = { Replicated: { Replicas: 4 } }
    // Docker has not allocated this task yet. It is older, so the allocator sees it first.
    const { NetworksAttachments: _none, NodeID: _unplaced, ...task } = swarm.task('dual')
    const Status = { State: 'new', Timestamp: task.CreatedAt }
    swarm.objects.tasks.unshift({ ...task, ID: '0', Slot: 2, Status })
    const view = await takeOver(swarm)
    const live = view.tasks.list().filter(({ status }) => status.state <= TaskState.Running)
    assert.deepEqual(
      live.filter(({ status }) => status.state === TaskState.New).map(({ status }) => status.err),
      [],
    )
    const addresses = [
      ...live.flatMap(({ networks }) => networks.flatMap((network) => network.addresses)),
      ...view.services.list().flatMap(({ endpoint }) => endpoint?.virtualIPs.map(({ addr }) => addr) ?? []),
    ].filter((address) => /^10\.[89]\.|:/.test(address))
    // Four tasks of db and a pending one, their two virtual IPs, and four tasks with two addresses.
    assert.deepEqual([addresses.length, new Set(addresses).size], [15, 15])
    assert.equal(view.tasks.get(task.ID)?.networks[0]?.addresses[0], '10.8.0.2/24')
  })
})

describe('the addresses of a node', () => {
  const none = { LocalAddr: '', ListenAddr: '', AdvertiseAddr: '' }
  const managers = [{ nodeId: 'm1', addr: '10.0.0.1:2377' }]

  it('come from the plan if Docker has saved none, and name only the founder', () => {
    assert.deepEqual(nodeState('w1', none, aPlan(), []), {
      listenAddr: '0.0.0.0:2377',
      advertiseAddr: '10.0.0.3:2377',
      advertiseFrom: '10.0.0.3',
      dataPathAddr: '',
      localAddr: '10.0.0.3',
      managers,
    })
  })

  it("keep a manager's port, and the address for container traffic", () => {
    const docker = {
      LocalAddr: '10.1.0.2',
      ListenAddr: '0.0.0.0:4000',
      AdvertiseAddr: '',
      DataPathAddr: '10.2.0.2',
    }
    assert.deepEqual(nodeState('m2', docker, aPlan(), []), {
      listenAddr: '0.0.0.0:4000',
      advertiseAddr: '10.1.0.2:4000',
      advertiseFrom: '10.1.0.2',
      dataPathAddr: '10.2.0.2',
      localAddr: '10.1.0.2',
      managers,
    })
  })

  it("follow the host's interface to a new address, unless the advertised one was not the host's own", () => {
    const eth = (name: string, address: string) => ({
      name,
      addresses: [address],
      isLoopback: false,
      isDevice: true,
    })
    const after = (own: string) => {
      const saved = nodeState('m1', none, aPlan(), [eth('eth0', '192.168.0.1'), eth('eth1', own)])
      return refreshAddresses(saved, [eth('eth0', '192.168.0.1'), eth('eth1', '10.0.0.9')], undefined)
        .advertiseAddr
    }
    assert.deepEqual([after('10.0.0.1'), after('172.16.0.1')], ['10.0.0.9:2377', '10.0.0.1:2377'])
  })

  it('send container traffic to the address that a worker advertises', () => {
    assert.equal(
      nodeState('w1', { ...none, AdvertiseAddr: '[fd00::3]:2377' }, aPlan(), []).dataPathAddr,
      'fd00::3',
    )
  })
})
