import assert from 'node:assert/strict'
import { test } from 'node:test'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { formatUnlockKey } from '../../../src/ca/index.js'
import { findProblems } from '../../../src/manager/problems/index.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { seeds } from '../seeds.js'
import type { Cluster } from './cluster.js'
import { unfinishedWork } from './convergence.js'
import { SimulatedStorage, writerName } from './csi-storage.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }

/** Declares a test that starts with a swarm of one manager, and plays it with a few seeds. */
function history(name: string, play: (cluster: Cluster, operator: Operator) => Promise<void>): void {
  test(name, async () => {
    for (const seed of seeds(1, 10)) {
      const { failure } = await simulateHistory(seed, async (cluster) => {
        const operator = new Operator(cluster, new Invariants(cluster))
        cluster.storage = new SimulatedStorage(cluster.world)
        await operator.init(build)
        await play(cluster, operator)
      })
      assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
    }
  })
}

/** Waits until the API lists this many voters. */
async function untilVoters(cluster: Cluster, count: number): Promise<void> {
  for (;;) {
    const leader = await cluster.leader?.node?.manager()
    if (leader?.members.list().filter(({ kind }) => kind === 'voter').length === count) return
    await pause(cluster.world, 1)
  }
}

/** Cuts the power of all machines. The ones that start again must elect a leader. */
async function restartOnly(cluster: Cluster, survivors: readonly (Machine | undefined)[]): Promise<void> {
  for (const machine of cluster.machines) machine.losePower()
  await Promise.all(survivors.map((machine) => cluster.start(machine ?? assert.fail())))
  assert.ok(await cluster.until(30_000, () => cluster.leader !== undefined), 'nobody is elected')
}

for (const role of ['witness', 'manager'] as const) {
  history(`the vote of a new ${role} survives a power loss of all machines`, async (cluster, operator) => {
    await operator.join(build, 'manager')
    await operator.join(build, role)
    await untilVoters(cluster, 3)
    await restartOnly(cluster, [cluster.leader, cluster.machines.at(-1)])
  })

  history(
    `the last manager does not wait for a removed ${role} after a power loss`,
    async (cluster, operator) => {
      await operator.join(build, role)
      await untilVoters(cluster, 2)
      const nodeId = cluster.machines.at(-1)?.membership?.identity.nodeId ?? ''
      const members = cluster.leader?.manager?.members ?? assert.fail()
      await members.remove(nodeId)
      await restartOnly(cluster, [cluster.leader])
    },
  )
}

const findOwner = ({ storage }: Cluster) => storage?.disks.get(writerName)?.mountedOn
const idOf = ({ membership }: Machine) => membership?.identity.nodeId ?? ''

async function converge(cluster: Cluster): Promise<void> {
  await cluster.until(300_000, () => unfinishedWork(cluster).length === 0, 500)
  assert.deepEqual(unfinishedWork(cluster), [])
}

/** Returns the texts and commands of the leader's problems with cluster volumes. */
function volumeProblems({ leader }: Cluster): string {
  const manager = leader?.manager ?? assert.fail()
  const facts = {
    view: manager.view,
    parts: manager.parts,
    nowMs: 0,
    unixMs: 0,
    hasLeader: true,
    managerStatus: () => undefined,
  }
  return findProblems(facts)
    .open.filter(({ kind }) => kind === 'cluster-volume')
    .flatMap(({ text, remedies }) => [text, ...remedies.map(({ command }) => command?.join(' '))])
    .join('\n')
}

/** Starts the writer on the first worker, and makes a backup. Returns the function that restores it. */
async function backUpWriter(cluster: Cluster, operator: Operator): Promise<() => Promise<void>> {
  const manager = cluster.leader ?? assert.fail()
  const node = manager.node ?? assert.fail()
  await operator.updateNode(idOf(manager), { Availability: 'drain' })
  await operator.join(build, 'worker')
  await operator.deployWriter()
  await converge(cluster)
  await operator.join(build, 'worker')
  await pause(cluster.world, 3000)
  const unlockKey = formatUnlockKey(Buffer.alloc(32, 1))
  const archive = await buffer((await node.backup({ unlockKey, stale: false })).content)
  return async () => {
    // The restored Raft log has other entries at the same indexes.
    cluster.observers.length = 0
    await node.leave(true)
    await node.restore(Readable.from([archive]), { listenAddr: '', advertiseAddr: '' })
    await node.unlock(unlockKey)
    await pause(cluster.world, 90_000)
  }
}

/** Drains the nodes that have the writer's volume until `target` has it. */
async function moveWriterTo(
  cluster: Cluster,
  operator: Operator,
  target: Machine | undefined,
): Promise<void> {
  for (const machine of cluster.machines)
    if (machine !== target) await operator.updateNode(idOf(machine), { Availability: 'drain' })
  await cluster.until(120_000, () => findOwner(cluster) === target)
  await converge(cluster)
  assert.equal(findOwner(cluster), target)
}

function activateVolume(cluster: Cluster): Promise<unknown> {
  return cluster.call('activate the volume', ({ view, control }) => {
    const { id, version } = view.volumes.list()[0] ?? assert.fail()
    return control.updateVolume({ id, version, availability: 'active' })
  })
}

history(
  'a restored swarm takes a volume from its later node only after that node has confirmed',
  async (cluster, operator) => {
    const restore = await backUpWriter(cluster, operator)
    const later = cluster.machines[2] ?? assert.fail()
    await moveWriterTo(cluster, operator, later)
    later.kill()
    await restore()
    await activateVolume(cluster)
    await pause(cluster.world, 90_000)
    assert.match(volumeProblems(cluster), /writer may be in use on host3.*\n.*docker node rm --force host3/s)
    await cluster.start(later)
    await converge(cluster)
    assert.equal(volumeProblems(cluster), '')
  },
)

history(
  'a restored swarm leaves a volume alone until a user has ruled out nodes that joined later',
  async (cluster, operator) => {
    const restore = await backUpWriter(cluster, operator)
    await operator.join(build, 'worker')
    const unknown = cluster.machines[3] ?? assert.fail()
    await moveWriterTo(cluster, operator, unknown)
    unknown.kill()
    await restore()
    assert.equal(findOwner(cluster), unknown)
    assert.match(
      volumeProblems(cluster),
      /joined after the backup.*docker volume update --availability active writer/s,
    )
  },
)

history('a task that has kept its volume since the backup runs on', async (cluster, operator) => {
  const restore = await backUpWriter(cluster, operator)
  const containers = () =>
    findOwner(cluster)
      ?.engine.containers()
      .map(({ id, state }) => `${id} ${state}`)
  const before = containers()
  await restore()
  await activateVolume(cluster)
  await converge(cluster)
  assert.deepEqual(containers(), before)
})

history(
  'a swarm that recovers from a lagging manager takes a volume from its later node first',
  async (cluster, operator) => {
    await backUpWriter(cluster, operator)
    for (const role of ['manager', 'manager'] as const) await operator.join(build, role)
    const [first, , later, second, lagging] = cluster.machines
    assert.ok(first && second && lagging)
    await pause(cluster.world, 3000)
    lagging.kill()
    for (const machine of cluster.machines)
      if (machine !== later && machine !== lagging)
        await operator.updateNode(idOf(machine), { Availability: 'drain' })
    assert.ok(await cluster.until(120_000, () => findOwner(cluster) === later))
    const lostIds = [first, second].map(idOf)
    for (const machine of [first, second]) machine.losePower()
    cluster.observers.length = 0
    await cluster.start(lagging)
    await lagging.node?.recover({ force: true, listenAddr: '', advertiseAddr: '' })
    await pause(cluster.world, 60_000)
    for (const id of lostIds)
      await cluster.call(`remove ${id}`, ({ control }) => control.removeNode({ id, force: true }))
    for (const machine of [first, second]) cluster.machines.splice(cluster.machines.indexOf(machine), 1)
    await converge(cluster)
  },
)
