import assert from 'node:assert/strict'
import { stripAlgorithm, getLocalDigest } from '../../../src/model/images/local-images.js'
import type { Service } from '../../../src/model/objects.js'
import type { ServiceSpec } from '../../../src/model/spec/index.js'
import type { Cluster } from './cluster.js'
import { pause } from './world.js'

/** How long the managers may take to notice something, such as a dead host. */
const noticeMs = 40_000
/** The schedule of every cron job in the simulation. */
const cronPeriodMs = 60_000
const filesName = 'files'
const imageIndex = '/data/swarm/images/index'

/** Something that is wrong in the simulated world. Without `service`, it concerns the whole swarm. */
interface Outage {
  readonly text: string
  readonly service?: string
}

/**
 * The rule that "no problem" means that nobody has to act. It reads only the specs from the store, and everything else
 * from the machines and their engines.
 */
export class Honesty {
  readonly #cluster: Cluster
  /** Since when the leader's status has hidden each outage, by its text. */
  #hiddenSinceMs = new Map<string, number>()
  /** When each running container was first seen, by name. */
  readonly #seenAtMs = new Map<string, number>()
  /** The machines on which the service `files` has written. */
  readonly #writtenOn = new Set<string>()

  constructor(cluster: Cluster) {
    this.#cluster = cluster
    cluster.observers.push(() => this.#check())
  }

  /** Causes outages that Skep cannot repair, and leaves them alone for longer than the status may hide them. */
  async neglect(): Promise<void> {
    const cluster = this.#cluster
    const { world, machines, leader } = cluster
    const control = leader?.manager?.control
    if (leader === undefined || control === undefined) return
    const create = (Name: string, ContainerSpec: object, more: ServiceSpec = {}) => {
      const TaskTemplate = { ContainerSpec: { Image: 'app:1', ...ContainerSpec }, ...more.TaskTemplate }
      return cluster.attempt(`create ${Name}`, () =>
        control.createService({ spec: { Name, ...more, TaskTemplate } }),
      )
    }
    await leader.engine.images.pull('built:1', { delayMs: 0 })
    await create(
      'idle',
      { Image: 'built:1' },
      { Labels: { 'skep.image': 'local' }, Mode: { Replicated: { Replicas: 0 } } },
    )
    await create('hangs', {}, { Labels: { 'skep.cron': '* * * * *' }, Mode: { ReplicatedJob: {} } })
    await cluster.attempt('run hangs', () => control.runJob({ id: 'hangs' }))
    const exit = `${world.chance.pick([0, 1])}@3s`
    await create(
      'exits',
      { Labels: { 'skep.sim.exit': exit } },
      {
        TaskTemplate: { RestartPolicy: { Condition: 'none' } },
        EndpointSpec: { Ports: [{ TargetPort: 80 }] },
      },
    )
    const Mounts = [{ Type: 'volume', Source: filesName, Target: '/data' }]
    await create(filesName, { Mounts })
    await pause(world, 5000)

    for (const { disk } of machines) disk.delete(imageIndex)
    await cluster.attempt('move files away', async () => {
      const [service] = leader.manager?.view.services.by('name', filesName) ?? []
      if (service === undefined) return
      const { id, version, spec } = service
      const Placement = { Constraints: [...this.#writtenOn].map((name) => `node.hostname!=${name}`) }
      const ContainerSpec = {
        Image: 'app:1',
        Mounts: Mounts.map((mount) => ({ ...mount, Source: 'renamed' })),
      }
      const moved = { ...spec, TaskTemplate: { ...spec.TaskTemplate, ContainerSpec, Placement } }
      await control.updateService({ id, version, spec: moved, registryAuthFrom: 'spec', rollback: 'none' })
    })
    await pause(world, 5000)
    machines.find(({ membership }) => membership?.identity.role === 'worker')?.losePower()
    await pause(world, cronPeriodMs + noticeMs)
    world.count('neglected swarms')
  }

  #check(): void {
    const { leader, world } = this.#cluster
    const { nowMs } = world.clock
    const before = this.#hiddenSinceMs
    this.#hiddenSinceMs = new Map()
    const view = leader?.manager?.view
    if (view === undefined) return
    const outages = [...this.#deadHosts(), ...view.services.list().flatMap((one) => this.#findOutages(one))]
    if (outages.length === 0) return
    const open = this.#cluster.problems()
    for (const { text, service } of outages) {
      // `skep status SERVICE` makes the same promise as `skep status`, so another service's problem is no excuse.
      if (
        open.some(({ services }) =>
          service === undefined ? services.length === 0 : services.includes(service),
        )
      )
        continue
      const sinceMs = before.get(text) ?? nowMs
      assert.ok(nowMs - sinceMs < noticeMs, `the status has no problem, but ${text}`)
      this.#hiddenSinceMs.set(text, sinceMs)
    }
  }

  #deadHosts(): readonly Outage[] {
    const { machines, network, leader } = this.#cluster
    return machines
      .filter(
        ({ name, address }) => network.dark.has(address) && leader?.manager?.view.nodes.countBy('name', name),
      )
      .map(({ name }) => ({ text: `${name} has no power` }))
  }

  #findOutages({ spec }: Service): readonly Outage[] {
    const { machines, world } = this.#cluster
    const { Name: service, Mode, Labels = {} } = spec
    const running = machines.flatMap((machine) =>
      machine.engine
        .containers()
        .filter(({ spec: { name }, state }) => state === 'running' && name.startsWith(`${service}.`))
        .map(({ spec: { name } }) => ({ name, host: machine.name })),
    )
    for (const { name, host } of running) {
      if (!this.#seenAtMs.has(name)) this.#seenAtMs.set(name, world.clock.nowMs)
      if (service === filesName) this.#writtenOn.add(host)
    }
    const isOverdue = ({ name }: { name: string }) =>
      world.clock.nowMs - (this.#seenAtMs.get(name) ?? 0) > cronPeriodMs
    const digest = getLocalDigest(spec)
    const hasImage = machines.some(({ disk }) => disk.has(`${imageIndex}/${stripAlgorithm(digest ?? '')}`))
    return [
      running.length < (Mode?.Replicated?.Replicas ?? 0) && 'lacks a replica',
      service === filesName && this.#writtenOn.size > 1 && 'has left its data behind',
      'skep.cron' in Labels && running.some(isOverdue) && 'hangs',
      digest !== undefined && !hasImage && 'has lost its image',
    ].flatMap((text) => (text === false ? [] : { text: `service ${service} ${text}`, service }))
  }
}
