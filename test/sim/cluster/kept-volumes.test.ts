import assert from 'node:assert/strict'
import { test } from 'node:test'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { runsAsDesired } from '../../../src/model/tasks/task-predicates.js'
import type { Cluster } from './cluster.js'
import { Invariants } from './invariants.js'
import type { Machine } from './machine.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const databasePath = '/var/lib/postgresql/data'

function killContainers({ engine }: Machine): void {
  for (const container of engine.containers()) if (container.state === 'running') container.signal('SIGKILL')
}

/** A manager and two workers, with the service `db` on the workers. */
class Swarm {
  readonly cluster: Cluster

  constructor(cluster: Cluster) {
    this.cluster = cluster
  }

  get manager() {
    return this.cluster.leader?.manager ?? assert.fail('no leader')
  }

  get tasks() {
    return this.manager.view.tasks.list()
  }

  /** The anonymous volumes of all engines. */
  get volumes(): readonly string[] {
    return this.cluster.machines.flatMap(({ engine }) => engine.volumes.list().map(({ name }) => name))
  }

  get running(): { readonly machine: Machine; readonly volume: string } {
    const { nodeId, status } = this.tasks.find(runsAsDesired) ?? assert.fail('no task runs')
    const hostname = this.manager.view.nodes.get(nodeId)?.description?.Hostname
    const machine = this.cluster.machines.find(({ name }) => name === hostname) ?? assert.fail()
    return { machine, volume: status.container?.volumes?.[0]?.name ?? assert.fail('no volume') }
  }

  get alarms(): readonly string[] {
    return this.cluster.problems().flatMap(({ kind, text }) => (kind === 'data-left-behind' ? text : []))
  }

  wait(durationMs = 30_000): Promise<void> {
    return pause(this.cluster.world, durationMs)
  }

  async update(change: (spec: ServiceSpec) => ServiceSpec): Promise<void> {
    const { id, version, spec } = this.manager.view.services.list()[0] ?? assert.fail()
    const changed = { ...spec, ...change(spec) }
    await this.manager.control.updateService({
      id,
      version,
      spec: changed,
      registryAuthFrom: 'spec',
      rollback: 'none',
    })
    await this.wait()
  }

  updateContainer(change: object): Promise<void> {
    return this.update(({ TaskTemplate: task }) => ({
      TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, ...change } },
    }))
  }

  /** Reboots the task's host slowly enough for the task to move. */
  async reboot(whileDown?: () => unknown): Promise<void> {
    const { machine } = this.running
    machine.kill()
    killContainers(machine)
    await this.wait(90_000)
    await whileDown?.()
    await this.cluster.start(machine)
    await this.wait()
    assert.notEqual(this.running.machine, machine)
  }

  /** Pushes all present tasks out of the history. */
  async restartOften(): Promise<void> {
    for (let count = 0; count < 7; count++) {
      await this.manager.control.operateService({ id: 'db', action: 'restart' })
      await this.wait(15_000)
    }
  }
}

function scene(
  name: string,
  Target: string,
  play: (swarm: Swarm) => Promise<void>,
  more: ServiceSpec = {},
): void {
  test(name, async () => {
    const { failure } = await simulateHistory(1, async (cluster) => {
      const operator = new Operator(cluster, new Invariants(cluster))
      await operator.init(build)
      for (const _ of [1, 2]) await operator.join(build, 'worker')
      const swarm = new Swarm(cluster)
      const TaskTemplate = {
        ContainerSpec: { Image: 'app', Mounts: [{ Type: 'volume', Target }] },
        Placement: { Constraints: ['node.role==worker'] },
        RestartPolicy: { Delay: 1e9 },
      }
      await swarm.manager.control.createService({
        spec: { Name: 'db', Mode: { Replicated: { Replicas: 1 } }, TaskTemplate, ...more },
      })
      await swarm.wait()
      await play(swarm)
    })
    assert.equal(failure, undefined)
  })
}

scene(
  'a volume that a reboot leaves behind is reported, and outlasts the history and its service',
  '/data',
  async (swarm) => {
    const { volume, machine } = swarm.running
    await swarm.restartOften()
    await swarm.reboot()
    const alarm = `db.1 has started without its files in /data. They are in the anonymous volume ${volume.slice(0, 12)} on ${machine.name}`
    assert.deepEqual(swarm.alarms, [alarm])
    await swarm.restartOften()
    assert.deepEqual(swarm.alarms, [alarm])
    await swarm.update(() => ({ Mode: { Replicated: { Replicas: 0 } } }))
    assert.ok(swarm.volumes.includes(volume))
    await swarm.manager.control.removeService({ id: 'db' })
    await swarm.wait()
    assert.deepEqual([swarm.volumes, swarm.tasks, swarm.alarms], [[volume], [], []])
  },
)

scene('a database is reported while its old node is still down', databasePath, async (swarm) => {
  await swarm.reboot(() => assert.equal(swarm.alarms.length, 1))
})

scene('a service returns to its volume if it mounts that by name', '/data', async (swarm) => {
  const before = swarm.running
  await swarm.reboot()
  await swarm.updateContainer({ Mounts: [{ Type: 'volume', Source: before.volume, Target: '/data' }] })
  assert.deepEqual(
    [swarm.running.machine.name, swarm.running.volume, swarm.alarms],
    [before.machine.name, before.volume, []],
  )
  await swarm.manager.control.removeService({ id: 'db' })
  await swarm.wait()
  assert.deepEqual(swarm.volumes, [before.volume])
})

scene('skep.scratch ends the problem, and lets the volume go', '/data', async (swarm) => {
  const { volume } = swarm.running
  await swarm.reboot()
  await swarm.update(() => ({ Labels: { 'skep.scratch': '/data' } }))
  assert.deepEqual(swarm.alarms, [])
  await swarm.restartOften()
  assert.ok(!swarm.volumes.includes(volume))
})

scene("a database's volume outlasts a scaling to 0, and an update", databasePath, async (swarm) => {
  const { volume } = swarm.running
  for (const Replicas of [0, 1]) await swarm.update(() => ({ Mode: { Replicated: { Replicas } } }))
  assert.deepEqual([swarm.running.volume, swarm.alarms, swarm.tasks.length], [volume, [], 1])
  await swarm.updateContainer({ Image: 'app:2' })
  await swarm.restartOften()
  assert.deepEqual([swarm.volumes.includes(volume), swarm.alarms.length], [true, 1])
})

scene('a crash loop that wanders between nodes keeps only the first volume', '/data', async (swarm) => {
  const { volume } = swarm.running
  const visited = new Set<string>()
  for (let count = 0; count < 30; count++) {
    const { machine, volume: name } = swarm.running
    visited.add(name)
    killContainers(machine)
    await swarm.wait(10_000)
  }
  assert.ok(visited.size > 2, `it has had ${visited.size} volumes`)
  assert.deepEqual([swarm.volumes.includes(volume), swarm.alarms.length], [true, 1])
})

for (const [what, path, more] of [
  ['a cache directory', '/var/cache/nginx', {}],
  ['several replicas', '/data', { Mode: { Replicated: { Replicas: 2 } } }],
] as const)
  scene(
    `a service with ${what} leaves nothing behind`,
    path,
    async (swarm) => {
      await swarm.reboot()
      for (const tag of [2, 3]) await swarm.updateContainer({ Image: `app:${tag}` })
      assert.deepEqual(swarm.alarms, [])
      await swarm.manager.control.removeService({ id: 'db' })
      await swarm.wait()
      assert.deepEqual(swarm.volumes, [])
    },
    more,
  )

scene('a node keeps the volumes of a task that the managers have forgotten', '/data', async (swarm) => {
  const { volume } = swarm.running
  await swarm.restartOften()
  await swarm.manager.store.update((tx) => {
    for (const table of ['tasks', 'services'] as const)
      for (const { id } of tx[table].list()) tx.remove(table, id)
  })
  await swarm.wait()
  assert.deepEqual(swarm.volumes, [volume])
})
