import type { Env } from '../../../env/env.js'
import type { DiskSpace } from '../../../env/io.js'
import { getOrInsert } from '../../../env/maps.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import type { WorkerContext } from '../../../worker/agent/part.js'
import type { TaskManager } from '../../../worker/agent/task-manager.js'
import type { AssignedTask } from '../../../worker/executor/interface.js'
import { measurable, type Counters, type Meter, type Reading } from '../../../worker/executor/meter.js'
import { stepsPerMinute, sumOfSeries, usageStepMs, usageSteps, type UsageReport } from '../calls.js'
import { SampleHistory, wholeNode, type Values } from '../history.js'
import type { Sample, Sampler } from '../node-usage.js'

/** A reading younger than this is reused. That limits the cost of frequent requests, and avoids noisy CPU rates. */
export const minReadingGapMs = 2000
/**
 * A late sample counts for all steps since the one before, as when a host is short of memory and hardly runs. After
 * more steps than this, the clock has probably been set, and the history gets a gap.
 */
export const maxFilledSteps = 30 * stepsPerMinute

type LocalTasks = () => Iterable<Pick<TaskManager, 'task' | 'status'>>
type Use = UsageReport['node']
type TrafficTotals = ReturnType<WorkerContext['countTraffic']>

/** Measures what this node and its tasks use, and adds it to `history`. */
export class UsageSampler implements Sampler {
  readonly history = new SampleHistory()
  readonly #env: Env
  readonly #meter: Meter
  readonly #tasks: LocalTasks
  readonly #countTraffic: () => TrafficTotals
  readonly #samples = new SerialQueue()
  #latest: Sample | undefined
  #beforeLatest: Reading | undefined
  /** The counters when the history was last updated, and the number of that step since the Unix epoch. */
  #recorded: { readonly reading: Reading; readonly traffic: TrafficTotals; readonly step: number } | undefined
  #rounds = 0
  #disk: DiskSpace | undefined
  #cancelStep: () => void = () => undefined

  constructor(env: Env, meter: Meter, tasks: LocalTasks, countTraffic = (): TrafficTotals => new Map()) {
    this.#env = env
    this.#meter = meter
    this.#tasks = tasks
    this.#countTraffic = countTraffic
  }

  /** Starts sampling usage periodically for the history. */
  start(): void {
    this.#cancelStep = this.#env.after(usageStepMs, () => this.start())
    this.#record().catch((error: unknown) => {
      // Logs only at debug level, because users see the same error when they request a usage report.
      this.#env.log.debug({ err: error }, 'cannot measure the use of CPU and memory')
    })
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
      ...this.#readLastHour(serviceIds ?? [wholeNode]),
    }
  }

  /** These series have no times, and cannot show a gap. They begin with the first sample, and end with the last. */
  #readLastHour(subjects: readonly string[]): Pick<UsageReport, 'history' | 'diskHistory'> {
    const lastStep = this.#recorded?.step ?? this.#findEndedStep()
    const hour = {
      startMs: (lastStep + 1 - usageSteps) * usageStepMs,
      stepMs: usageStepMs,
      steps: usageSteps,
    }
    const parts = subjects
      .filter((subject) => this.history.has(subject))
      .map((subject) => {
        const read = (metric: 'nanoCpus' | 'memoryBytes') =>
          this.history.read(subject, metric, hour).map((value) => value ?? 0)
        const memoryBytes = read('memoryBytes')
        const first = memoryBytes.findIndex((bytes) => bytes > 0)
        const start = first === -1 ? usageSteps : first
        return { nanoCpus: read('nanoCpus').slice(start), memoryBytes: memoryBytes.slice(start) }
      })
    const disk = this.history
      .read(wholeNode, 'diskBytes', hour)
      .filter((_, step) => (step + 1) % stepsPerMinute === 0)
    return { history: sumOfSeries(parts), diskHistory: disk.slice(disk.lastIndexOf(null) + 1).map(Number) }
  }

  /** Returns the step whose end is nearest to now. */
  #findEndedStep(): number {
    return Math.round(this.#env.nowMs() / usageStepMs) - 1
  }

  async #record(): Promise<void> {
    const { reading, tasks } = await this.sample()
    const before = this.#recorded
    const [traffic, step] = [this.#countTraffic(), this.#findEndedStep()]
    this.#recorded = { reading, traffic, step }
    if (before !== undefined) {
      const passed = step - before.step
      const steps = passed >= 1 && passed <= maxFilledSteps ? passed : 1
      const uses = computeUsageBetween(before.reading, reading)
      for (let part = 0; part < steps; part++) {
        const sample = groupByService(uses, tasks, this.#disk)
        addTraffic(sample, before.traffic, traffic, part, steps)
        this.history.add((step - part) * usageStepMs, sample)
      }
    }
    // The disk comes last, so that an engine that hangs delays no sample.
    if (this.#rounds++ % stepsPerMinute === 0) this.#disk = await this.diskSpace()
  }
}

/** Returns the values of the node, and the sums of each service's tasks. */
function groupByService(
  uses: ReturnType<typeof computeUsageBetween>,
  tasks: readonly AssignedTask[],
  disk: DiskSpace | undefined,
): Map<string, Values> {
  const sample = new Map<string, Values>()
  sample.set(wholeNode, { ...uses.node, ...(disk && { diskBytes: disk.totalBytes - disk.freeBytes }) })
  for (const { id, serviceId } of tasks) {
    const use = uses.tasks.get(id)
    if (use === undefined || serviceId === undefined) continue
    const { nanoCpus = 0, memoryBytes = 0 } = sample.get(serviceId) ?? {}
    sample.set(serviceId, {
      nanoCpus: nanoCpus + (use.nanoCpus ?? 0),
      memoryBytes: memoryBytes + use.memoryBytes,
    })
  }
  return sample
}

/** Divides the requests between two counts into `parts` whole numbers, and adds one of them to a sample. */
function addTraffic(
  sample: Map<string, Values>,
  before: TrafficTotals,
  now: TrafficTotals,
  part: number,
  parts: number,
): void {
  for (const [serviceId, total] of now) {
    for (const metric of ['requests', 'errors'] as const) {
      const earlier = before.get(serviceId)?.[metric] ?? 0
      // The count starts again if the node has not served the site in between.
      const gain = total[metric] < earlier ? total[metric] : total[metric] - earlier
      const share = Math.ceil((gain - part) / parts)
      if (share > 0) getOrInsert(sample, serviceId, () => ({}))[metric] = share
    }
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
