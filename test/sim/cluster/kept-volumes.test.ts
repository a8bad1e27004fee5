import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listInheritableVolumes, listNeededVolumes } from '../../../src/manager/data/needed-volumes.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import { isLive, isRunning, runsAsDesired } from '../../../src/model/tasks/task-predicates.js'
import { firstSeed } from '../seeds.js'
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
    const { id, version, spec } =
      this.manager.view.services.list().find((one) => one.spec.Name === 'db') ?? assert.fail()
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

  /** The error of the only task that is meant to run. */
  get waitText(): string {
    assert.ok(!this.tasks.some(runsAsDesired))
    return this.tasks.find(isLive)?.status.err ?? assert.fail('no task waits')
  }

  async failNode(): Promise<void> {
    const { machine } = this.running
    machine.kill()
    killContainers(machine)
    await this.wait(90_000)
  }

  /** Reboots the task's host slowly enough for the task to move. */
  async reboot(): Promise<void> {
    const { machine } = this.running
    await this.failNode()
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
    const { failure } = await simulateHistory(firstSeed, async (cluster) => {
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
    await swarm.update(() => ({ Mode: { Replicated: { Replicas: 1 } } }))
    await swarm.manager.control.removeService({ id: 'db' })
    await swarm.wait()
    assert.deepEqual([swarm.volumes, swarm.tasks, swarm.alarms], [[volume], [], []])
  },
)

scene('a database waits for its dead node, and returns to its volume', databasePath, async (swarm) => {
  const before = swarm.running
  await swarm.failNode()
  assert.match(
    swarm.waitText,
    /its database in \S+ is in an anonymous volume, and volume \w+ is on host\d, which is down/,
  )
  // An update must not set it free.
  await swarm.updateContainer({ Env: ['A=1'] })
  assert.match(swarm.waitText, /which is down/)
  await swarm.cluster.start(before.machine)
  await swarm.wait()
  assert.deepEqual([swarm.running.volume, swarm.alarms], [before.volume, []])
})

scene('a database starts elsewhere once its volume is forgotten', databasePath, async (swarm) => {
  const { volume, machine } = swarm.running
  await swarm.failNode()
  assert.ok(swarm.waitText.includes(`'skep volume forget ${volume}'`), swarm.waitText)
  await swarm.manager.control.forgetVolume({ name: volume })
  await swarm.wait()
  assert.notEqual(swarm.running.machine, machine)
  assert.equal(swarm.alarms.length, 1)
})

scene('a database waits for a node that was removed', databasePath, async (swarm) => {
  const { volume } = swarm.running
  const id = swarm.tasks[0]?.nodeId ?? assert.fail()
  await swarm.failNode()
  await swarm.manager.control.removeNode({ id, force: true })
  await swarm.wait()
  assert.match(swarm.waitText, /which was removed from the swarm/)
  await swarm.manager.control.forgetVolume({ name: volume })
  await swarm.wait()
  assert.notEqual(swarm.running.volume, volume)
})

scene(
  'a dead node with a database goes without force once that is forgotten',
  databasePath,
  async (swarm) => {
    const { volume } = swarm.running
    const id = swarm.tasks[0]?.nodeId ?? assert.fail()
    await swarm.failNode()
    await assert.rejects(swarm.manager.control.removeNode({ id, force: false }), /anonymous volume of db/)
    await swarm.manager.control.forgetVolume({ name: volume })
    await swarm.wait()
    await swarm.manager.control.removeNode({ id, force: false })
  },
)

scene('no prune takes the volume of a service that is stopped or scaled to 0', '/data', async (swarm) => {
  const { volume } = swarm.running
  const { view, control } = swarm.manager
  const node = view.nodes.get(swarm.tasks[0]?.nodeId) ?? assert.fail()
  const findRefusal = () => listNeededVolumes(view, node, [volume])[0]?.refusal ?? ''
  await control.operateService({ id: 'db', action: 'stop' })
  await swarm.wait()
  assert.match(findRefusal(), /has the data of service db/)
  await control.operateService({ id: 'db', action: 'start' })
  await swarm.wait()
  await swarm.update(() => ({ Mode: { Replicated: { Replicas: 0 } } }))
  assert.match(findRefusal(), /service db has left in \/data.*'skep volume rm /)
  assert.deepEqual(listInheritableVolumes(view, node.id), [])
})

scene('a database waits for its drained node', databasePath, async (swarm) => {
  const { volume } = swarm.running
  const nodeId = swarm.tasks[0]?.nodeId ?? assert.fail()
  const setAvailability = async (Availability: string) => {
    const { id, version, spec } = swarm.manager.view.nodes.get(nodeId) ?? assert.fail()
    await swarm.manager.control.updateNode({ id, version, spec: { ...spec, Availability } })
    await swarm.wait()
  }
  await setAvailability('drain')
  assert.match(swarm.waitText, /which is drained: run 'docker node update .*--mount-add type=volume,source=/)
  await setAvailability('active')
  assert.equal(swarm.running.volume, volume)
})

const twoReplicas = { Mode: { Replicated: { Replicas: 2 } } }

scene('a database gets a second replica only once its volume is scratch', databasePath, async (swarm) => {
  const { volume } = swarm.running
  const remedies = new RegExp(`--mount-add type=volume,source=${volume},.*skep.scratch=${databasePath}$`)
  await assert.rejects(
    swarm.update(() => twoReplicas),
    remedies,
  )
  await swarm.update(() => ({ Mode: { Replicated: { Replicas: 0 } } }))
  await assert.rejects(
    swarm.update(() => twoReplicas),
    remedies,
  )
  await swarm.update(() => ({ ...twoReplicas, Labels: { 'skep.scratch': databasePath } }))
  assert.equal(swarm.tasks.filter(runsAsDesired).length, 2)
})

scene('a database that is scaled and named at once keeps its volume', databasePath, async (swarm) => {
  const { volume, machine } = swarm.running
  const Mounts = [{ Type: 'volume', Source: volume, Target: databasePath }]
  await swarm.update(({ TaskTemplate: task }) => ({
    ...twoReplicas,
    TaskTemplate: { ...task, ContainerSpec: { ...task?.ContainerSpec, Mounts } },
  }))
  assert.ok(machine.engine.volumes.list().some(({ name }) => name === volume))
})

scene(
  'a cluster of databases returns to its size',
  databasePath,
  async (swarm) => {
    for (const Replicas of [1, 2]) await swarm.update(() => ({ Mode: { Replicated: { Replicas } } }))
    assert.equal(swarm.tasks.filter(runsAsDesired).length, 2)
  },
  twoReplicas,
)

scene('a database stays on its node in a crash loop', databasePath, async (swarm) => {
  const { volume, machine } = swarm.running
  for (let count = 0; count < 8; count++) {
    killContainers(machine)
    await swarm.wait(10_000)
  }
  assert.equal(swarm.running.volume, volume)
})

for (const [path, mostWriters] of [
  ['/data', 2],
  [databasePath, 1],
] as const)
  scene(
    `a start-first update carries ${path} over, with at most ${mostWriters} running`,
    path,
    async (swarm) => {
      const { volume } = swarm.running
      let most = 0
      swarm.manager.store.watch(() => {
        most = Math.max(most, swarm.tasks.filter(isRunning).length)
      })
      await swarm.updateContainer({ Image: 'app:2' })
      assert.deepEqual([swarm.running.volume, most], [volume, mostWriters])
    },
    { UpdateConfig: { Order: 'start-first' } },
  )

scene(
  'a task that is no database follows a new constraint, and its volume is kept',
  '/data',
  async (swarm) => {
    const { volume, machine } = swarm.running
    await swarm.update(({ TaskTemplate }) => ({
      TaskTemplate: { ...TaskTemplate, Placement: { Constraints: [`node.hostname!=${machine.name}`] } },
    }))
    assert.notEqual(swarm.running.machine, machine)
    assert.deepEqual([swarm.volumes.includes(volume), swarm.alarms.length], [true, 1])
  },
)

/** Moves the task to the other worker with each update. @returns the volumes that it leaves. */
async function leaveVolumes(swarm: Swarm, count: number): Promise<readonly string[]> {
  const left: string[] = []
  while (left.length < count) {
    left.push(swarm.running.volume)
    const Constraints = ['node.role==worker', `node.hostname!=${swarm.running.machine.name}`]
    await swarm.update(({ TaskTemplate }) => ({
      TaskTemplate: {
        ...TaskTemplate,
        ForceUpdate: (TaskTemplate?.ForceUpdate ?? 0) + 1,
        Placement: { Constraints },
      },
    }))
  }
  return left
}

scene('updates that each leave a volume keep the first and the latest two', '/data', async (swarm) => {
  const left = await leaveVolumes(swarm, 5)
  const listKept = () => left.map((name) => swarm.volumes.includes(name))
  assert.deepEqual(listKept(), [true, true, true, true, true])
  const isAnnounced = (name: string) =>
    swarm.alarms.find((text) => text.includes(name.slice(0, 12)))?.endsWith('until later updates delete it')
  assert.deepEqual(left.map(isAnnounced), [false, undefined, undefined, true, true])
  await swarm.restartOften()
  assert.deepEqual(listKept(), [true, false, false, true, true])
})

scene('later updates spare a volume that another service mounts by name', '/data', async (swarm) => {
  const [, Source = assert.fail()] = await leaveVolumes(swarm, 2)
  const ContainerSpec = { Image: 'app', Mounts: [{ Type: 'volume', Source, Target: '/data' }] }
  await swarm.manager.control.createService({
    spec: { Name: 'rescue', Mode: { Replicated: { Replicas: 0 } }, TaskTemplate: { ContainerSpec } },
  })
  await leaveVolumes(swarm, 2)
  await swarm.restartOften()
  assert.ok(swarm.volumes.includes(Source))
})

scene('a service returns to its volume if it mounts that by name', '/data', async (swarm) => {
  const before = swarm.running
  await swarm.reboot()
  const interim = swarm.running.volume
  await swarm.updateContainer({ Mounts: [{ Type: 'volume', Source: before.volume, Target: '/data' }] })
  assert.deepEqual(
    [
      swarm.running.machine.name,
      swarm.running.volume,
      swarm.alarms.map((text) => /volume (\w+) on/.exec(text)?.[1]),
    ],
    [before.machine.name, before.volume, [interim.slice(0, 12)]],
  )
  await swarm.manager.control.removeService({ id: 'db' })
  await swarm.wait()
  assert.deepEqual(new Set(swarm.volumes), new Set([before.volume, interim]))
})

scene('skep.scratch ends the problem, and lets the volume go', '/data', async (swarm) => {
  const { volume } = swarm.running
  await swarm.reboot()
  await swarm.update(() => ({ Labels: { 'skep.scratch': '/data' } }))
  assert.deepEqual(swarm.alarms, [])
  await swarm.restartOften()
  assert.ok(!swarm.volumes.includes(volume))
})

for (const path of [databasePath, '/data'])
  scene(`a volume at ${path} outlasts a scaling to 0, and updates`, path, async (swarm) => {
    const { volume } = swarm.running
    for (const Replicas of [0, 1]) await swarm.update(() => ({ Mode: { Replicated: { Replicas } } }))
    assert.deepEqual([swarm.running.volume, swarm.alarms, swarm.tasks.length], [volume, [], 1])
    await swarm.updateContainer({ Image: 'app:2' })
    await swarm.update(({ TaskTemplate }) => ({ TaskTemplate: { ...TaskTemplate, ForceUpdate: 1 } }))
    await swarm.restartOften()
    assert.deepEqual([swarm.running.volume, swarm.volumes, swarm.alarms], [volume, [volume], []])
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
