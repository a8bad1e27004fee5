import type { Env } from '../../../env/env.js'
import type { DiskSpace } from '../../../env/io.js'
import { parsePairs } from '../../../model/text/key-value.js'
import { simEngineVersion, type SimWorld } from '../../engine/sim/world.js'
import type { GenericResource, NodeDescription } from '../../../model/spec/index.js'
import { nodeIdLabel, taskIdLabel } from '../container-config.js'
import type { AssignedTask, Controller, Dependencies, Executor, NetworkPlan } from '../interface.js'
import type { Counters, MeasuredTask, Meter, Reading } from '../meter.js'
import { SimController } from './controller.js'
import { joinNetworks, leaveNetworks } from './networks.js'

/** The resources that `SimMeter` assumes for a task without reservations or limits. */
const defaultResources = { NanoCPUs: 2e7, MemoryBytes: 32 * 2 ** 20 }
const disk = { freeBytes: 80 * 2 ** 30, totalBytes: 100 * 2 ** 30, freeInodes: 0, totalInodes: 0 }

const plugins = [
  ...['awslogs', 'fluentd', 'gcplogs', 'gelf', 'journald', 'json-file', 'local', 'splunk', 'syslog'].map(
    (Name) => ({ Type: 'Log', Name }),
  ),
  ...['bridge', 'host', 'ipvlan', 'macvlan', 'null', 'overlay'].map((Name) => ({ Type: 'Network', Name })),
  { Type: 'Volume', Name: 'local' },
]

/** Runs tasks on a simulated engine. Closing the executor leaves the containers running. */
export class SimExecutor implements Executor {
  readonly meter: SimMeter
  readonly #world: SimWorld
  readonly #genericResources: readonly GenericResource[]

  constructor(world: SimWorld, options: { readonly genericResources?: readonly GenericResource[] } = {}) {
    this.meter = new SimMeter(world.env)
    this.#world = world
    this.#genericResources = options.genericResources ?? []
  }

  describe(): Promise<NodeDescription> {
    const { hostname, cpus, memoryBytes, labels = [] } = this.#world.options
    return Promise.resolve({
      Hostname: hostname,
      Platform: { Architecture: 'x86_64', OS: 'linux' },
      Resources: {
        NanoCPUs: Math.round(cpus * 1e9),
        MemoryBytes: memoryBytes,
        ...(this.#genericResources.length > 0 && { GenericResources: this.#genericResources }),
      },
      Engine: { EngineVersion: simEngineVersion, Labels: parsePairs(labels), Plugins: plugins },
    })
  }

  controller(task: AssignedTask, dependencies: Dependencies): Controller {
    return new SimController(this.#world, task, dependencies)
  }

  listTaskContainers(nodeId: string): Promise<readonly { taskId: string; containerId: string }[]> {
    return Promise.resolve(
      this.#world
        .containers()
        .filter(({ spec }) => spec.labels[nodeIdLabel] === nodeId && spec.labels[taskIdLabel] !== undefined)
        .map(({ id, spec }) => ({ taskId: spec.labels[taskIdLabel] ?? '', containerId: id })),
    )
  }

  removeTaskContainer(containerId: string): Promise<void> {
    const container = this.#world.find(containerId)
    if (container !== undefined) {
      this.#world.remove(container, { force: true, volumes: false })
      leaveNetworks(this.#world, container.spec.networks)
    }
    return Promise.resolve()
  }

  async removeFormerTasks(nodeId: string | undefined): Promise<number> {
    const former = this.#world
      .containers()
      .filter(({ spec: { labels } }) => labels[taskIdLabel] !== undefined && labels[nodeIdLabel] !== nodeId)
    for (const { id } of former) await this.removeTaskContainer(id)
    return former.length
  }

  onRunning(listener: (taskId: string) => void): () => void {
    return this.#world.onStart(({ spec }) => {
      const taskId = spec.labels[taskIdLabel]
      if (taskId !== undefined) listener(taskId)
    })
  }

  planNetworks(attachment: AssignedTask): Promise<NetworkPlan> {
    return Promise.resolve(joinNetworks(this.#world, attachment))
  }

  releaseNetworks(attachment: AssignedTask): Promise<void> {
    leaveNetworks(
      this.#world,
      attachment.networks.map(({ network }) => network.spec.Name),
    )
    return Promise.resolve()
  }

  close(): Promise<void> {
    return Promise.resolve()
  }
}

/**
 * Fakes CPU and memory usage. A simulated task uses half of its reservation, or half of its limit if it has no
 * reservation. A node's usage is the sum over its tasks.
 */
export class SimMeter implements Meter {
  readonly #env: Env
  #last: Reading | undefined

  constructor(env: Env) {
    this.#env = env
  }

  measure(tasks: readonly MeasuredTask[]): Promise<Reading> {
    const atMs = this.#env.monotonicMs()
    const seconds = (atMs - (this.#last?.atMs ?? atMs)) / 1000
    const node = { cpuSeconds: this.#last?.node.cpuSeconds ?? 0, memoryBytes: 0 }
    const counters = new Map<string, Counters>()
    for (const { task } of tasks) {
      const { Reservations, Limits } = task.spec.Resources ?? {}
      const half = (key: keyof typeof defaultResources) =>
        (Reservations?.[key] || Limits?.[key] || defaultResources[key]) / 2
      const cpuSeconds = (seconds * half('NanoCPUs')) / 1e9
      const memoryBytes = Math.floor(half('MemoryBytes'))
      const before = this.#last?.tasks.get(task.id)?.cpuSeconds ?? 0
      counters.set(task.id, { cpuSeconds: before + cpuSeconds, memoryBytes })
      node.cpuSeconds += cpuSeconds
      node.memoryBytes += memoryBytes
    }
    this.#last = { atMs, node, tasks: counters }
    return Promise.resolve(this.#last)
  }

  /** A simulated container takes no memory from another. */
  availableMemory(): Promise<number> {
    return Promise.resolve(Number.MAX_SAFE_INTEGER)
  }

  diskSpace(): Promise<DiskSpace> {
    return Promise.resolve(disk)
  }
}
