import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { groupBy } from '../../../env/group-by.js'
import type { DiskSpace } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { handle } from '../../../wire/rpc/index.js'
import type { NewWorkerPart } from '../../../worker/agent/part.js'
import type { TaskManager } from '../../../worker/agent/task-manager.js'
import type { AssignedTask } from '../../../worker/executor/interface.js'
import { measurable, type Counters, type Meter, type Reading } from '../../../worker/executor/meter.js'
import { stepsPerMinute, usageCall, usageStepMs, usageSteps, type UsageReport } from '../calls.js'
import { savedUsageShape, UsageHistory, type SavedUsage, type Use } from './history.js'

/** A reading younger than this is reused. That limits the cost of frequent requests, and avoids noisy CPU rates. */
export const minReadingGapMs = 2000

type LocalTasks = () => Iterable<Pick<TaskManager, 'task' | 'status'>>

export interface Sample {
  readonly reading: Reading
  readonly tasks: readonly AssignedTask[]
}

export const usageOnWorker: NewWorkerPart = ({ env, executor, tasks, stopping, swarmDirectory }) => {
  const sampler = new UsageSampler(env, executor.meter, tasks)
  stopping.addEventListener('abort', () => sampler.stop())
  const report = handle(usageCall, ({ serviceIds }) => sampler.report(serviceIds))
  // Only the charts need this file, so neither a damaged file nor a full disk may stop the node.
  const path = join(swarmDirectory, 'usage.json')
  const warn = (error: unknown) => env.log.warn({ err: error }, 'cannot keep the history of CPU and memory')
  try {
    const saved = savedUsageShape.parse(env.files.read(path) ?? '')
    if (saved !== undefined) sampler.restore(saved)
  } catch (error) {
    warn(error)
  }
  return {
    calls: () => [report],
    start: () => stopping.aborted || sampler.start(),
    async save() {
      const { saved } = sampler
      if (saved.node.memoryBytes.length > 0)
        await env.files.write(path, JSON.stringify(saved), 0o600).catch(warn)
    },
    shared: sampler,
  }
}

/**
 * Measures the CPU and memory usage of this node and its tasks, and keeps an hour of history in memory.
 */
export class UsageSampler {
  readonly #env: Env
  readonly #meter: Meter
  readonly #tasks: LocalTasks
  readonly #history = new UsageHistory()
  readonly #samples = new SerialQueue()
  #latest: Sample | undefined
  #beforeLatest: Reading | undefined
  /** The counter values when the history was last updated. The next data point is measured against them. */
  #recorded: Reading | undefined
  #steps = 0
  #diskHistory: readonly number[] = []
  #cancelStep: () => void = () => undefined

  constructor(env: Env, meter: Meter, tasks: LocalTasks) {
    this.#env = env
    this.#meter = meter
    this.#tasks = tasks
  }

  /** Starts sampling usage periodically for the history. */
  start(): void {
    this.#cancelStep = this.#env.after(usageStepMs, () => this.start())
    this.#record().catch((error: unknown) => {
      // Logs only at debug level, because users see the same error when they request a usage report.
      this.#env.log.debug({ err: error }, 'cannot measure the use of CPU and memory')
    })
  }

  get saved(): SavedUsage {
    return { ...this.#history.saved, diskHistory: this.#diskHistory, savedAtMs: this.#env.nowMs() }
  }

  /** Continues the history of an earlier run, unless all of it is too old. */
  restore(saved: SavedUsage): void {
    const missedSteps = Math.floor((this.#env.nowMs() - saved.savedAtMs) / usageStepMs)
    if (missedSteps >= usageSteps) return
    this.#history.restore(saved, missedSteps)
    if (missedSteps < stepsPerMinute) this.#diskHistory = saved.diskHistory ?? []
  }

  stop(): void {
    this.#cancelStep()
  }

  /**
   * Reads the CPU and memory counters of this node and its tasks, or reuses a very recent reading.
   * @throws {Error} if this host does not provide such counters.
   */
  sample(): Promise<Sample> {
    return this.#samples.run(async () => {
      const latest = this.#latest
      if (latest !== undefined && this.#env.monotonicMs() - latest.reading.atMs < minReadingGapMs)
        return latest
      const running = measurable(this.#tasks())
      const reading = await this.#meter.measure(running)
      this.#beforeLatest = latest?.reading
      this.#latest = { reading, tasks: running.map(({ task }) => task) }
      return this.#latest
    })
  }

  /** @returns undefined if the engine's disk cannot be measured. */
  diskSpace(): Promise<DiskSpace | undefined> {
    return this.#meter.diskSpace().catch((error: unknown) => {
      this.#env.log.debug({ err: error }, "cannot measure the engine's disk")
      return undefined
    })
  }

  /** Builds the usage report that managers request. @throws {Error} if this host has no usage counters. */
  async report(serviceIds?: readonly string[]): Promise<UsageReport> {
    const disk = await this.diskSpace()
    const { reading } = await this.sample()
    const { node, tasks } = computeUsageBetween(this.#beforeLatest, reading)
    return {
      node,
      tasks: Array.from(tasks, ([id, use]) => ({ id, ...use })),
      ...(disk !== undefined && { disk: { freeBytes: disk.freeBytes, totalBytes: disk.totalBytes } }),
      history: this.#history.read(serviceIds),
      diskHistory: this.#diskHistory,
    }
  }

  async #record(): Promise<void> {
    const { reading, tasks } = await this.sample()
    const before = this.#recorded
    this.#recorded = reading
    if (before === undefined) return
    const uses = computeUsageBetween(before, reading)
    const services = Array.from(
      groupBy(tasks, ({ serviceId = '' }) => serviceId),
      ([serviceId, own]) => [serviceId, own.flatMap(({ id }) => uses.tasks.get(id) ?? [])] as const,
    )
    this.#history.add(uses.node, new Map(services))
    if (this.#steps++ % stepsPerMinute === 0) await this.#recordDisk()
  }

  async #recordDisk(): Promise<void> {
    const disk = await this.diskSpace()
    // The samples have no timestamps, so the series cannot show a gap. After a failed measurement, it starts again.
    const samples = disk === undefined ? [] : [...this.#diskHistory, disk.totalBytes - disk.freeBytes]
    this.#diskHistory = samples.slice(-usageSteps / stepsPerMinute)
  }
}

/** Returns the average CPU usage between two readings, and the memory usage at the second one. */
function computeUsageBetween(
  before: Reading | undefined,
  now: Reading,
): { node: Use; tasks: ReadonlyMap<string, Use> } {
  const seconds = (now.atMs - (before?.atMs ?? 0)) / 1000
  const computeUse = (first: Counters | undefined, { cpuSeconds, memoryBytes }: Counters): Use => {
    // The CPU counter resets to zero when the container is restarted, so it can go backwards.
    if (first === undefined || cpuSeconds < first.cpuSeconds || seconds <= 0) return { memoryBytes }
    return { nanoCpus: Math.round(((cpuSeconds - first.cpuSeconds) / seconds) * 1e9), memoryBytes }
  }
  return {
    node: computeUse(before?.node, now.node),
    tasks: new Map(
      Array.from(now.tasks, ([id, counters]) => [id, computeUse(before?.tasks.get(id), counters)]),
    ),
  }
}
