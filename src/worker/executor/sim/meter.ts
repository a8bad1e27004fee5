import type { Env } from '../../../env/env.js'
import type { DiskSpace } from '../../../env/io.js'
import type { Counters, MeasuredTask, Meter, Reading } from '../meter.js'

const defaults = { NanoCPUs: 2e7, MemoryBytes: 32 * 2 ** 20 }
const disk = { freeBytes: 80 * 2 ** 30, totalBytes: 100 * 2 ** 30, freeInodes: 0, totalInodes: 0 }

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
      const half = (key: keyof typeof defaults) => (Reservations?.[key] || Limits?.[key] || defaults[key]) / 2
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
