// A node's measurements of the last week. Each sample goes into three tiers, of which the finer ones end sooner.

import { getOrInsert } from '../../env/maps.js'
import { usageStepMs, type Metric, type UsageSeries } from './calls.js'

/** The number of steps in a block, which is the unit that is saved and dropped. */
export const blockSteps = 60

/** The tiers, finest first. Each step is a multiple of the one before. */
export const tiers = [
  { stepMs: usageStepMs, blocks: 6 },
  { stepMs: 60_000, blocks: 26 },
  { stepMs: 900_000, blocks: 13 },
] as const
type Tier = (typeof tiers)[number]

/** Returns how far back a tier reaches for certain. Its newest block may be almost empty. */
export const getReachMs = ({ stepMs, blocks }: Tier): number => (blocks - 1) * blockSteps * stepMs

/** Returns the tier from which steps of this length are read. */
export const findTier = (stepMs: number): Tier =>
  tiers.findLast((tier) => stepMs % tier.stepMs === 0) ?? tiers[0]

/** Bounds the size of the history. A service needs two series, and a site two more. A full block takes no new ones. */
export const maxSeries = 2000

export interface Block {
  readonly stepMs: number
  /** Counts the blocks of this tier since the Unix epoch. */
  readonly number: number
  /** The value of each step, or NaN. The key is `SUBJECT METRIC`. */
  readonly series: Map<string, number[]>
}

/** Consecutive steps. `startMs` (Unix ms) is a multiple of `stepMs`, and that is a multiple of a tier's step. */
export interface Range {
  readonly startMs: number
  readonly stepMs: number
  readonly steps: number
}

export type Values = Partial<Record<Metric, number>>

/** The subject of the whole node's values. All other subjects are service IDs. */
export const wholeNode = 'node'
/** Counts the samples in each step. It turns sums of CPU use into averages, and tells a zero from a gap. */
const sampleCount = `${wholeNode} samples`

/** Memory and disk keep their peak, because an average would hide the moment when they ran out. */
const keepsPeak = (metric: string) => metric === 'memoryBytes' || metric === 'diskBytes'

function merge(old: number | undefined, value: number, isPeak: boolean): number {
  if (old === undefined || Number.isNaN(old)) return value
  return isPeak ? Math.max(old, value) : old + value
}

export class SampleHistory {
  /** The blocks of each tier, by its step and then by their number. */
  readonly #blocks = new Map<number, Map<number, Block>>()
  #changed = new Set<Block>()

  get blocks(): readonly Block[] {
    return [...this.#blocks.values()].flatMap((blocks) => [...blocks.values()])
  }

  /** Returns the blocks that have got samples since the last call. */
  takeChanged(): ReadonlySet<Block> {
    const changed = this.#changed
    this.#changed = new Set()
    return changed
  }

  /** Records one sample. @param sample the values of each subject. */
  add(atMs: number, sample: ReadonlyMap<string, Values>): void {
    for (const tier of tiers) {
      const step = Math.floor(atMs / tier.stepMs)
      const block = this.#openBlock(tier, Math.floor(step / blockSteps))
      write(block, sampleCount, step % blockSteps, 1, false)
      for (const [subject, values] of sample) {
        for (const [metric, value] of Object.entries(values))
          write(block, `${subject} ${metric}`, step % blockSteps, value, keepsPeak(metric))
      }
      this.#changed.add(block)
    }
  }

  /** Records an hour in the form of Skep 0.1.0. @param endMs the time at which all of its series end. */
  addHour(endMs: number, hour: ReadonlyMap<string, UsageSeries>): void {
    const steps = Math.max(0, ...Array.from(hour.values(), ({ memoryBytes }) => memoryBytes.length))
    for (let age = steps; age > 0; age--) {
      const sample = new Map<string, Values>()
      for (const [subject, { nanoCpus, memoryBytes }] of hour)
        sample.set(subject, { nanoCpus: nanoCpus.at(-age) ?? 0, memoryBytes: memoryBytes.at(-age) ?? 0 })
      this.add(endMs - age * usageStepMs, sample)
    }
  }

  /** Takes over a block that an earlier run has saved. */
  restore(block: Block): void {
    this.#getBlocks(block.stepMs).set(block.number, block)
  }

  /**
   * Returns a value for each step of a range: the average of CPUs, the peak of memory and disk, or the sum of requests
   * and errors. It is null if the node took no sample, or could not measure its disk.
   */
  read(subject: string, metric: Metric, range: Range): (number | null)[] {
    const values = this.#readSeries(`${subject} ${metric}`, range, keepsPeak(metric))
    return this.#readSeries(sampleCount, range, false).map((samples, at) => {
      const value = values[at]
      if (value === undefined) return samples === undefined || metric === 'diskBytes' ? null : 0
      return Math.round(metric === 'nanoCpus' ? value / (samples ?? 1) : value)
    })
  }

  /** Whether the history has any value of a subject. */
  has(subject: string): boolean {
    const keys = [`${subject} memoryBytes`, `${subject} requests`]
    return this.blocks.some(({ series }) => keys.some((key) => series.has(key)))
  }

  #readSeries(key: string, range: Range, isPeak: boolean): (number | undefined)[] {
    const { stepMs } = findTier(range.stepMs)
    const result = Array.from<number | undefined>({ length: range.steps })
    for (const { number, series } of this.#getBlocks(stepMs).values()) {
      const startMs = number * blockSteps * stepMs
      series.get(key)?.forEach((value, step) => {
        const at = Math.floor((startMs + step * stepMs - range.startMs) / range.stepMs)
        if (at >= 0 && at < range.steps && !Number.isNaN(value)) result[at] = merge(result[at], value, isPeak)
      })
    }
    return result
  }

  #getBlocks(stepMs: number): Map<number, Block> {
    return getOrInsert(this.#blocks, stepMs, () => new Map())
  }

  /** Blocks are dropped by their count and not by their age, so that a clock that is wrong for a while erases little. */
  #openBlock(tier: Tier, number: number): Block {
    const blocks = this.#getBlocks(tier.stepMs)
    const block = getOrInsert(blocks, number, () => ({ stepMs: tier.stepMs, number, series: new Map() }))
    if (blocks.size > tier.blocks) {
      const nearestFirst = [...blocks.keys()].sort((a, b) => Math.abs(a - number) - Math.abs(b - number))
      for (const dropped of nearestFirst.slice(tier.blocks)) blocks.delete(dropped)
    }
    return block
  }
}

function write({ series }: Block, key: string, step: number, value: number, isPeak: boolean): void {
  if (series.size >= maxSeries && !series.has(key)) return
  const values = getOrInsert(series, key, () => newSeries())
  values[step] = merge(values[step], value, isPeak)
}

/** Returns the values of one series in a block. V8 stores an array that has only numbers without boxing them. */
export function newSeries(saved: readonly (number | null)[] = []): number[] {
  // oxlint-disable-next-line unicorn/no-new-array -- `Array.from` would make an array of boxed numbers.
  const values = new Array<number>(blockSteps).fill(NaN)
  for (const [step, value] of saved.entries()) if (value !== null) values[step] = value
  return values
}
