import { join } from 'node:path'
import { Type } from 'typebox'
import type { Env } from '../../../env/env.js'
import { replaceFile, type Files } from '../../../env/io.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { inSlices } from '../../../env/turns.js'
import { Shape } from '../../../model/validation/shape.js'
import { maxStarts, StartSchema, UsageReportSchema, type Start } from '../calls.js'
import { blockSteps, newSeries, tiers, wholeNode, type Block, type SampleHistory } from '../history.js'

const blockShape = new Shape(
  Type.Object({
    stepMs: Type.Enum(tiers.map(({ stepMs }) => stepMs)),
    number: Type.Integer(),
    series: Type.Array(
      Type.Tuple([
        Type.String(),
        Type.Array(Type.Union([Type.Number({ minimum: 0 }), Type.Null()]), { maxItems: blockSteps }),
      ]),
    ),
  }),
)

const startsName = 'starts.json'
const startsShape = new Shape(
  Type.Object({ bootId: Type.String(), starts: Type.Array(StartSchema, { maxItems: maxStarts }) }),
)

const HourSchema = UsageReportSchema.properties.history
/** The file `usage.json`, in which Skep 0.1.0 saves the last hour when it stops. */
const hourShape = new Shape(
  Type.Object({
    savedAtMs: Type.Number(),
    node: HourSchema,
    services: Type.Array(Type.Object({ id: Type.String(), series: HourSchema })),
  }),
)

const nameFile = ({ stepMs, number }: Block) => `${stepMs / 1000}s-${number}.json`

/**
 * Keeps a node's history and its starts on disk, with a file for each block. Only the graphs need them, so neither a
 * damaged file nor a full disk may stop the node, and no method rejects.
 */
export class HistoryFiles {
  starts: readonly Start[] = []
  readonly #env: Env & { readonly files: Files }
  readonly #directory: string
  readonly #hourPath: string
  readonly #history: SampleHistory
  readonly #saves = new SerialQueue()
  /** The content of each file that has yet to be written, by its name. */
  readonly #unsaved = new Map<string, () => unknown>()
  #loading: Promise<void> | undefined
  #hasLoaded = false
  #hasWarned = false

  constructor(env: Env & { readonly files: Files }, swarmDirectory: string, history: SampleHistory) {
    this.#env = env
    this.#directory = join(swarmDirectory, 'usage')
    this.#hourPath = join(swarmDirectory, 'usage.json')
    this.#history = history
  }

  /** Reads what earlier runs have saved, and adds this start. Further calls only wait for the first. */
  load(): Promise<void> {
    return (this.#loading ??= this.#load())
  }

  /** Writes the blocks that have changed, and deletes those that the history has dropped. */
  async save(): Promise<void> {
    if (this.#hasLoaded) await this.#saves.run(() => this.#save()).catch((error) => this.#warn(error))
  }

  async #load(): Promise<void> {
    this.#attempt(() => this.#addStart())
    const names = this.#attempt(() => this.#env.files.list(this.#directory)) ?? []
    await inSlices(this.#env, names, (name) => this.#attempt(() => this.#loadBlock(name)))
    if (this.#history.blocks.length === 0) this.#attempt(() => this.#loadHour())
    this.#hasLoaded = true
  }

  #addStart(): void {
    const { files } = this.#env
    const bootId = files.read('/proc/sys/kernel/random/boot_id') ?? ''
    const saved = startsShape.parse(files.read(join(this.#directory, startsName)))
    if (saved !== undefined) {
      const start = { atMs: this.#env.nowMs(), isReboot: saved.bootId !== bootId }
      this.starts = [...saved.starts, start].slice(-maxStarts)
    }
    this.#unsaved.set(startsName, () => ({ bootId, starts: this.starts }))
  }

  #loadBlock(name: string): void {
    const saved = blockShape.parse(this.#env.files.read(join(this.#directory, name)))
    if (saved === undefined) return
    const series = new Map(saved.series.map(([key, values]) => [key, newSeries(values)]))
    const block = { ...saved, series }
    // A crash can leave a temporary file, which has another name.
    if (nameFile(block) === name) this.#history.restore(block)
  }

  #loadHour(): void {
    const saved = hourShape.parse(this.#env.files.read(this.#hourPath))
    if (saved === undefined) return
    const services = saved.services.map(({ id, series }) => [id, series] as const)
    this.#history.addHour(saved.savedAtMs, new Map([[wholeNode, saved.node], ...services]))
  }

  async #save(): Promise<void> {
    const { files } = this.#env
    for (const block of this.#history.takeChanged()) this.#unsaved.set(nameFile(block), () => encode(block))
    const kept = new Set([startsName, ...this.#history.blocks.map(nameFile)])
    for (const name of this.#unsaved.keys()) if (!kept.has(name)) this.#unsaved.delete(name)

    files.makeDirectory(this.#directory)
    for (const name of files.list(this.#directory))
      if (!kept.has(name)) await files.remove(join(this.#directory, name))
    for (const [name, getContent] of this.#unsaved) {
      await replaceFile(files, join(this.#directory, name), JSON.stringify(getContent()), 0o600)
      this.#unsaved.delete(name)
    }
    if (files.size(this.#hourPath) !== undefined) await files.remove(this.#hourPath)
    this.#hasWarned = false
  }

  #attempt<T>(work: () => T): T | undefined {
    try {
      return work()
    } catch (error) {
      this.#warn(error)
      return undefined
    }
  }

  /** Warns only once until a save succeeds, because a full disk fails each of them. */
  #warn(error: unknown): void {
    if (!this.#hasWarned) this.#env.log.warn({ err: error }, 'cannot keep the history of usage on disk')
    this.#hasWarned = true
  }
}

/** Leaves out the steps that have not come yet. JSON writes NaN as null. */
function encode({ series, ...block }: Block) {
  const trim = (values: readonly number[]) =>
    values.slice(0, values.findLastIndex((value) => !Number.isNaN(value)) + 1)
  return { ...block, series: Array.from(series, ([key, values]) => [key, trim(values)]) }
}
