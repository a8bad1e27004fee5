// Runs real nodes on the machines of the cluster simulation, so that long timeouts take no time.
import assert from 'node:assert/strict'
import { mock, test } from 'node:test'
import { formatUnlockKey, KeyReadWriter } from '../../../src/ca/index.js'
import { clusterOf } from '../../../src/model/cluster-of.js'
import { latestClusterVersion } from '../../../src/model/cluster-version.js'
import { clusterError } from '../../../src/model/errors.js'
import { FairShare } from '../../../src/node/cluster-port/fair-share.js'
import type { Node } from '../../../src/node/node.js'
import { WorkerRole } from '../../../src/node/roles/worker.js'
import { SimExecutor } from '../../../src/worker/executor/sim/executor.js'
import type { Cluster } from '../../sim/cluster/cluster.js'
import { unfinishedWork } from '../../sim/cluster/convergence.js'
import { Invariants } from '../../sim/cluster/invariants.js'
import type { Machine } from '../../sim/cluster/machine.js'
import { Operator } from '../../sim/cluster/operator.js'
import * as program from '../../sim/cluster/program.js'
import { simulateHistory } from '../../sim/cluster/simulation.js'
import { pause } from '../../sim/cluster/world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const ListenAddr = '0.0.0.0:2377'
const sameAddresses = { listenAddr: '', advertiseAddr: '' }

const nodeOf = ({ node }: Machine): Node => node ?? assert.fail('no node runs')
const stateOf = (machine: Machine) => nodeOf(machine).status().state
const idOf = ({ membership }: Machine) => membership?.identity.nodeId ?? ''
const settingsOf = ({ manager }: Machine) => (manager && clusterOf(manager.view)) ?? assert.fail('no manager')

class Swarm {
  readonly cluster: Cluster
  readonly operator: Operator

  constructor(cluster: Cluster) {
    this.cluster = cluster
    this.operator = new Operator(cluster, new Invariants(cluster))
    // The invariants forbid the state `error`, which these tests cause on purpose.
    cluster.observers.length = 0
  }

  /** Starts a node that is in no swarm. */
  async add(): Promise<Machine> {
    const machine = this.cluster.add(build)
    await machine.start()
    return machine
  }

  async join(role: 'manager' | 'worker' | 'witness'): Promise<Machine> {
    assert.ok(await this.operator.join(build, role))
    return this.cluster.machines.at(-1) ?? assert.fail()
  }

  async until(condition: () => boolean): Promise<void> {
    assert.ok(await this.cluster.until(120_000, condition), String(condition))
  }

  async converge(): Promise<void> {
    await this.cluster.until(120_000, () => unfinishedWork(this.cluster).length === 0)
    assert.deepEqual(unfinishedWork(this.cluster), [])
  }

  /** Returns the file system of a machine. */
  files({ disk }: Machine) {
    const { clock } = this.cluster.world
    return disk.mount({ isAlive: true, after: (ms, fn) => clock.after(ms, fn), nowMs: () => 0 }).files
  }
}

/** Declares a test that starts with a swarm of one manager. */
function history(name: string, play: (swarm: Swarm, first: Machine) => Promise<void>): void {
  test(name, async () => {
    const { failure } = await simulateHistory(1, async (cluster) => {
      const swarm = new Swarm(cluster)
      const first = await swarm.add()
      assert.equal(await nodeOf(first).init({ ListenAddr }), idOf(first))
      await play(swarm, first)
    })
    assert.equal(failure, undefined)
  })
}

history('a node reports its membership, and keeps nothing after it has left', async (swarm, first) => {
  const outsider = nodeOf(await swarm.add())
  const inactive = {
    state: 'inactive',
    nodeId: '',
    nodeAddr: '',
    error: '',
    controlAvailable: false,
    remoteManagers: [],
    warnings: [],
  }
  assert.deepEqual(outsider.diagnosis, { node: { ...inactive, role: '' } })
  assert.equal(outsider.attachments, undefined)
  await assert.rejects(outsider.leave(true), /not part of a swarm/)
  await assert.rejects(outsider.manager(), /Use "docker swarm init"/)
  await assert.rejects(outsider.recover({ ...sameAddresses, force: true }), /Use "docker swarm init"/)

  const worker = await swarm.join('worker')
  for (const machine of [first, worker]) {
    assert.deepEqual(nodeOf(machine).status(), {
      ...inactive,
      state: 'active',
      nodeId: idOf(machine),
      nodeAddr: machine.address,
      controlAvailable: machine === first,
      remoteManagers: [{ nodeId: idOf(first), addr: `${first.address}:2377` }],
      certificateExpiresMs: machine.membership?.keys.certificate.notAfterMs,
    })
    assert.ok('agent' in nodeOf(machine).diagnosis)
    await assert.rejects(nodeOf(machine).init({ ListenAddr }), /already part of a swarm/)
    await assert.rejects(nodeOf(machine).join({ ListenAddr }), /already part of a swarm/)
  }
  await assert.rejects(nodeOf(worker).unlock(''), /Worker nodes can't/)
  await assert.rejects(nodeOf(worker).init({ ListenAddr, ForceNewCluster: true }), /Worker nodes can't/)
  await assert.rejects(nodeOf(first).leave(false), /Removing the last manager/)
  await nodeOf(worker).leave(false)
  await nodeOf(first).leave(true)
  for (const machine of [first, worker]) {
    assert.deepEqual(nodeOf(machine).status(), inactive)
    assert.deepEqual(swarm.files(machine).list('/data/swarm'), [])
  }
})

history('a refused join leaves nothing, and a slow one continues in the background', async (swarm, first) => {
  const machine = await swarm.add()
  const request = { ListenAddr, RemoteAddrs: [first.address], JoinToken: settingsOf(first).joinTokens.worker }
  const join = (fields = {}) => nodeOf(machine).join({ ...request, ...fields })
  await assert.rejects(join({ JoinToken: '' }), /token/)
  await assert.rejects(join({ JoinToken: `SWMTKN-1-${'1'.repeat(50)}-${'1'.repeat(25)}` }), /fingerprint/)
  await assert.rejects(join({ RemoteAddrs: [`${first.address}:1`] }), /refused.*No manager .* at 192/)
  assert.deepEqual([stateOf(machine), swarm.files(machine).list('/data/swarm')], ['inactive', []])

  swarm.cluster.network.dark.add(first.address)
  await assert.rejects(join(), /Timeout was reached/)
  await swarm.until(() => stateOf(machine) === 'error')
  await nodeOf(machine).leave(false)
  await assert.rejects(join(), /Timeout was reached/)
  await nodeOf(machine).leave(false)
  assert.equal(stateOf(machine), 'inactive')
  await assert.rejects(join({ Availability: 'drain' }), /Timeout was reached/)
  assert.equal(stateOf(machine), 'pending')
  swarm.cluster.network.dark.clear()
  await swarm.until(() => stateOf(machine) === 'active')
  assert.equal(first.manager?.view.nodes.get(idOf(machine))?.spec.Availability, 'drain')
})

history(
  'a restarted worker is pending until it has a manager, and fails once it is removed',
  async (swarm, first) => {
    const worker = await swarm.join('worker')
    await Promise.all([worker.stop(), first.stop()])
    await worker.start()
    await nodeOf(worker).settled()
    assert.equal(stateOf(worker), 'pending')
    await first.start()
    await nodeOf(first).settled()
    assert.equal(stateOf(first), 'active')
    await swarm.converge()
    await first.manager?.control.removeNode({ id: idOf(worker), force: true })
    await swarm.until(() => stateOf(worker) === 'error')
    assert.match(nodeOf(worker).status().error, /removed/)
    await nodeOf(worker).leave(false)
  },
)

history(
  'a node retries a failed start, and deletes the files of an interrupted join',
  async (swarm, first) => {
    const files = swarm.files(first)
    await first.stop()
    await files.rename('/data/swarm/node-state.json', '/data/saved')
    await first.start()
    await pause(swarm.cluster.world, 5000)
    assert.match(nodeOf(first).status().error, /node-state.json is missing/)
    await assert.rejects(nodeOf(first).leave(false), /may lose the consensus/)
    await assert.rejects(nodeOf(first).recover({ ...sameAddresses, force: true }), /set --advertise-addr/)
    await files.rename('/data/saved', '/data/swarm/node-state.json')
    await swarm.until(() => stateOf(first) === 'active')

    await first.stop()
    await files.write('/data/swarm/incomplete', '', 0o600)
    await first.start()
    assert.deepEqual([stateOf(first), files.list('/data/swarm')], ['inactive', []])
  },
)

history('a locked manager accepts only its unlock key', async (swarm, first) => {
  await nodeOf(first).init({ ListenAddr, ForceNewCluster: true, AutoLockManagers: true })
  const second = await swarm.join('manager')
  await swarm.converge()
  const key = formatUnlockKey(Buffer.from(settingsOf(first).unlockKey ?? '', 'base64'))
  await assert.rejects(nodeOf(second).unlock(key), /swarm is not locked/)
  second.kill()
  await second.start()
  const node = nodeOf(second)
  await assert.rejects(node.manager(), /needs to be unlocked/)
  await assert.rejects(node.recover({ ...sameAddresses, force: true }), /needs to be unlocked/)
  await assert.rejects(node.leave(false), /encrypted and locked/)
  await assert.rejects(node.unlock(formatUnlockKey(Buffer.alloc(32))), /invalid key provided/)
  assert.equal(stateOf(second), 'locked')
  await node.unlock(key)
  await swarm.converge()
})

history('managers come and go, and each of them serves reads and writes', async (swarm, first) => {
  const second = await swarm.join('manager')
  const third = await swarm.join('worker')
  await assert.rejects(nodeOf(second).leave(false), /leaves 1 managers out of 2/)
  for (const Role of ['manager', 'worker', 'manager'] as const) {
    await swarm.operator.updateNode(idOf(third), { Role })
    await swarm.converge()
    assert.equal(swarm.files(third).size('/data/swarm/raft/manager.db') !== undefined, Role === 'manager')
    assert.equal(third.membership?.keys.dataKey !== undefined, Role === 'manager')
  }
  await (await nodeOf(second).manager()).control.createConfig({ spec: { Name: 'c', Data: 'YQ==' } })
  assert.equal((await nodeOf(third).manager()).view.configs.size, 1)

  third.kill()
  await pause(swarm.cluster.world, 15_000)
  await assert.rejects(nodeOf(second).leave(false), /leaves 1 managers out of 3/)
  await third.start()
  await swarm.converge()
  await first.stop()
  assert.ok(await swarm.cluster.until(500, () => swarm.cluster.leader !== undefined), 'no handover')
  await first.start()
  await swarm.converge()
  await nodeOf(second).leave(true)
  await swarm.until(() => first.manager?.members.list().length === 2)
})

history('the last manager recovers a swarm that has lost its quorum', async (swarm, first) => {
  await swarm.operator.deployDatabase()
  const lost = await swarm.join('manager')
  const formerManagers = [{ nodeId: idOf(lost), hostname: lost.name }]
  const node = nodeOf(first)
  await assert.rejects(node.recover({ ...sameAddresses, force: false }), /needs no recovery/)
  lost.losePower()
  await pause(swarm.cluster.world, 10_000)
  await assert.rejects(node.manager(), /does not have a leader/)
  assert.deepEqual(await node.recover({ ...sameAddresses, force: false }), {
    nodeId: idOf(first),
    advertiseAddr: `${first.address}:2377`,
    formerManagers,
    nodes: 2,
    services: 1,
    secrets: 0,
    configs: 0,
    networks: 1,
  })
  const moved = await node.recover({ force: true, listenAddr: '0.0.0.0:4000', advertiseAddr: '' })
  assert.equal(moved.advertiseAddr, `${first.address}:4000`)
  const named = await node.recover({ force: true, listenAddr: '', advertiseAddr: 'eth0' })
  assert.equal(named.advertiseAddr, moved.advertiseAddr)
  assert.equal(node.membership?.state.newCluster, undefined)
  await node.init({ ListenAddr, ForceNewCluster: true, DefaultAddrPool: ['10.7.0.0/16'], DataPathPort: 5000 })
  const { defaultAddressPools, dataPathPort } = settingsOf(first)
  assert.deepEqual([defaultAddressPools, dataPathPort], [['10.7.0.0/16'], 5000])
})

history('a witness follows a new root, keeps the quorum, and survives a restart', async (swarm, first) => {
  const second = await swarm.join('manager')
  const witness = await swarm.join('witness')
  await swarm.converge()
  await swarm.operator.rotateRoot()
  await swarm.converge()
  await witness.stop()
  await witness.start()
  await swarm.converge()
  assert.equal(second.manager?.members.list().length, 3)
  first.losePower()
  await swarm.until(() => swarm.cluster.leader === second)
})

history('a manager that joins a locked swarm never writes its key unencrypted', async (swarm, first) => {
  await nodeOf(first).init({ ListenAddr, ForceNewCluster: true, AutoLockManagers: true })
  const machine = await swarm.add()
  const JoinToken = settingsOf(first).joinTokens.manager
  const joined = nodeOf(machine).join({ ListenAddr, RemoteAddrs: [first.address], JoinToken })
  assert.ok(
    await swarm.cluster.until(
      10_000,
      () => swarm.files(machine).size('/data/swarm/node-state.json') !== undefined,
      1,
    ),
  )
  assert.equal((await KeyReadWriter.load(swarm.files(machine), '/data/swarm/certificates')).state, 'locked')
  await joined
})

history(
  'a manager that was demoted and promoted during a partition joins Raft again',
  async (swarm, first) => {
    await swarm.join('manager')
    const third = await swarm.join('manager')
    await swarm.converge()
    swarm.cluster.network.dark.add(third.address)
    const control = first.manager?.control ?? assert.fail()
    for (const Role of ['worker', 'manager'] as const) {
      await pause(swarm.cluster.world, 20_000)
      const version = first.manager?.view.nodes.get(idOf(third))?.version ?? 0
      await control.updateNode({ id: idOf(third), version, spec: { Role, Availability: 'active' } })
    }
    assert.equal(first.manager?.members.has(idOf(third)), false)
    swarm.cluster.network.dark.clear()
    await swarm.converge()
  },
)

history('a manager that the leader cannot reach gives up its join', async (swarm, first) => {
  const machine = await swarm.add()
  const JoinToken = settingsOf(first).joinTokens.manager
  const request = { ListenAddr, AdvertiseAddr: '192.168.0.99', RemoteAddrs: [first.address], JoinToken }
  const refused = assert.rejects(nodeOf(machine).join(request))
  await swarm.until(() => machine.manager !== undefined)
  await swarm.until(() => stateOf(machine) === 'inactive')
  await refused
})

history(
  "a worker's log data is cheap only for a moment after a manager has asked for it",
  async (swarm, first) => {
    await swarm.operator.updateNode(idOf(first), { Availability: 'drain' })
    const limit = mock.method(FairShare.prototype, 'limit')
    await swarm.join('worker')
    const costOf = limit.mock.calls[0]?.arguments[1] ?? assert.fail()
    limit.mock.restore()
    const isCheap = () => costOf(Buffer.alloc(1_000_000), true) < 10
    await swarm.operator.deployDatabase()
    await swarm.converge()
    assert.ok(!isCheap())
    const { view, dispatcher } = await nodeOf(first).manager()
    const selector = { serviceIds: view.services.list().map(({ id }) => id), taskIds: [] }
    const request = { selector, options: { follow: false, stdout: true, stderr: true }, starts: new Map() }
    for await (const batch of dispatcher.logs(request, new AbortController().signal)) assert.ok(batch)
    assert.ok(isCheap())
    await pause(swarm.cluster.world, 5000)
    assert.ok(!isCheap())
  },
)

history('a manager reports its advertised address, and the warnings of its worker', async (swarm) => {
  const node = nodeOf(await swarm.add())
  await node.init({ ListenAddr, AdvertiseAddr: '198.51.100.7' })
  const warnings = mock.getter(WorkerRole.prototype, 'warnings', () => ['no overlay networks'])
  const status = node.status()
  warnings.mock.restore()
  assert.deepEqual([status.nodeAddr, status.warnings], ['198.51.100.7', ['no overlay networks']])
})

history('without its engine, a node creates no swarm, but a manager restarts', async (swarm, first) => {
  await first.stop()
  const describe = mock.method(SimExecutor.prototype, 'describe', () =>
    Promise.reject(clusterError('Unavailable', 'no engine')),
  )
  try {
    await assert.rejects(nodeOf(await swarm.add()).init({ ListenAddr }), /no engine/)
    await first.start()
    await swarm.until(() => swarm.cluster.leader === first)
  } finally {
    describe.mock.restore()
  }
})
