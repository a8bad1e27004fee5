import { appendFile, rename, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { Env } from '../../../env/env.js'
import { SerialQueue } from '../../../env/serial-queue.js'
import { systemFiles } from '../../../env/system-files.js'
import { inSlices } from '../../../env/turns.js'
import { tryParseJson } from '../../../model/text/json.js'
import type { ContainerCreateBody, EngineEvent } from '../types.js'
import type { SavedContainer } from './container.js'
import type { SimImage } from './images.js'
import type { SimNetwork } from './networks.js'
import type { SimVolume } from './volumes.js'
import type { SimWorld } from './world.js'

/** One line of the journal: the newest version of an object, or its deletion. */
type Line =
  | { readonly image: SimImage }
  | { readonly volume: SimVolume }
  | { readonly network: SimNetwork }
  | { readonly container: SavedContainer; readonly body?: ContainerCreateBody }
  | { readonly gone: 'image' | 'volume' | 'network' | 'container'; readonly id: string }

/** The journal is not compacted below this size. */
const compactFromBytes = 16 << 20

/**
 * Saves the simulated engine's state across daemon restarts. Each change appends the object's new version to a file as
 * one line of JSON. There is no fsync: at worst a crash loses containers, which can happen with a real engine too.
 */
export class SimJournal {
  readonly #env: Env
  readonly #world: SimWorld
  readonly #path: string
  readonly #writes = new SerialQueue()
  readonly #unwritten: string[] = []
  /** How much may be appended before the next compaction. */
  #compactAtBytes = 0
  #stopListening = (): void => undefined

  private constructor(env: Env, world: SimWorld, directory: string) {
    this.#env = env
    this.#world = world
    this.#path = join(directory, 'simulated-engine.jsonl')
  }

  /** Restores the saved state into `world`, and records all further changes. */
  static async open(env: Env, world: SimWorld, directory: string): Promise<SimJournal> {
    const journal = new SimJournal(env, world, directory)
    journal.#load()
    await journal.#compact()
    journal.#stopListening = world.events.listen((event) => journal.#onEvent(event))
    return journal
  }

  async close(): Promise<void> {
    this.#stopListening()
    await this.#writes.idle()
  }

  #load(): void {
    const containers = new Map<string, { saved: SavedContainer; body: ContainerCreateBody }>()
    for (const text of systemFiles.read(this.#path)?.split('\n') ?? []) {
      const line = tryParseJson(text) as Line | undefined
      // A crash or a full disk can truncate a line.
      if (line === undefined) continue
      if ('image' in line) this.#world.images.restore(line.image)
      else if ('volume' in line) this.#world.volumes.restore(line.volume)
      else if ('network' in line) this.#world.networks.restore(line.network)
      else if ('container' in line) {
        const body = line.body ?? containers.get(line.container.id)?.body
        if (body !== undefined) containers.set(line.container.id, { saved: line.container, body })
      } else if (line.gone === 'container') containers.delete(line.id)
      else this.#world[`${line.gone}s`].forget(line.id)
    }
    for (const { saved, body } of containers.values()) {
      try {
        this.#world.restore(saved, body)
      } catch (error) {
        this.#env.log.warn({ container: saved.id, err: error }, 'a simulated container could not be restored')
      }
    }
  }

  #onEvent({ Type, Action, Actor }: EngineEvent): void {
    const line = this.#buildLine(Type, Action, Actor.ID)
    if (line === undefined) return
    this.#unwritten.push(`${JSON.stringify(line)}\n`)
    if (this.#unwritten.length > 1) return
    this.#writes
      .run(() => this.#append())
      .catch((err: unknown) => {
        // The file lacks these changes, so rewrite it completely after the next change.
        this.#compactAtBytes = 0
        this.#env.log.error({ path: this.#path, err }, 'could not save the state of the simulated engine')
      })
  }

  #buildLine(type: string, action: string, id: string): Line | undefined {
    const world = this.#world
    switch (type) {
      case 'container': {
        if (action === 'destroy') return { gone: 'container', id }
        const container = world.find(id)
        if (container === undefined) return undefined
        const hasNewBody = action === 'create' || action === 'update'
        return { container: container.save(), ...(hasNewBody && { body: container.spec.body() }) }
      }
      case 'image': {
        const image = world.images.find(id)
        return image === undefined ? { gone: 'image', id } : { image }
      }
      case 'volume': {
        const volume = world.volumes.get(id)
        return volume === undefined ? { gone: 'volume', id } : { volume }
      }
      case 'network': {
        const network = world.networks.find(id)
        return network === undefined ? { gone: 'network', id } : { network }
      }
      default:
        return undefined
    }
  }

  async #append(): Promise<void> {
    const text = this.#unwritten.splice(0).join('')
    await appendFile(this.#path, text, { mode: 0o600 })
    this.#compactAtBytes -= text.length
    if (this.#compactAtBytes < 0) await this.#compact()
  }

  /** Rewrites the journal with the current objects. Changes that happen meanwhile are appended afterwards. */
  async #compact(): Promise<void> {
    let text = ''
    await inSlices(this.#env, this.#all(), (line) => (text += `${JSON.stringify(line)}\n`))
    await writeFile(`${this.#path}.new`, text, { mode: 0o600 })
    await rename(`${this.#path}.new`, this.#path)
    this.#compactAtBytes = Math.max(compactFromBytes, 3 * text.length)
  }

  *#all(): Generator<Line, void, undefined> {
    const world = this.#world
    for (const image of world.images.list()) yield { image }
    for (const volume of world.volumes.list()) yield { volume }
    for (const network of world.networks.list()) if (!network.builtin) yield { network }
    for (const container of world.containers().toReversed()) {
      yield { container: container.save(), body: container.spec.body() }
    }
  }
}
