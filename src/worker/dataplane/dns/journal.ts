import { constants, existsSync } from 'node:fs'
import { appendFile, rm } from 'node:fs/promises'
import Type, { type TSchema } from 'typebox'
import type { Env } from '../../../env/env.js'
import { Shape } from '../../../model/validation/shape.js'
import { readBootText, writeBootText } from '../boot-file.js'
import { Coalescer } from '../coalescer.js'
import { readSavedState } from '../saved-state.js'
import { diffDns, DnsState, type DnsChange } from './change.js'
import { emptyDnsConfig, type DnsConfig } from './config.js'

const { O_APPEND, O_WRONLY } = constants

const Texts = Type.Array(Type.String())
const rowChanges = (row: TSchema) => Type.Object({ put: Type.Array(row), removed: Texts })

/** Validates only the fields that the DNS server needs from a saved change. */
const DnsChangeSchema = Type.Object({
  zones: rowChanges(
    Type.Object({
      networkId: Type.String(),
      name: Type.String(),
      endpoints: rowChanges(Type.Object({ id: Type.String(), names: Texts, addresses: Texts })),
      services: rowChanges(Type.Object({ id: Type.String(), names: Texts, virtualIps: Texts })),
    }),
  ),
  sandboxes: rowChanges(Type.Object({ path: Type.String() })),
})
const changesShape = new Shape(Type.Array(Type.Unsafe<DnsChange>(DnsChangeSchema)))

/**
 * After this many changes, the file is rewritten. Reading it is slow otherwise, because each change copies its zones.
 */
const maxAppendedChanges = 200

/**
 * Saves the DNS configuration for the next skepd, until the host reboots. The file has one `DnsChange` on each line, so
 * a change costs only its own size. The first line has the complete configuration, as a change from the empty one.
 */
export class DnsJournal {
  readonly #env: Pick<Env, 'log'>
  readonly #path: string
  readonly #writes = new Coalescer(() => this.#write())
  #config = emptyDnsConfig
  #unwritten: DnsChange[] = []
  /** The number of changes after the first line. Infinity while the file's content is unknown. */
  #appended = Infinity

  constructor(env: Pick<Env, 'log'>, path: string) {
    this.#env = env
    this.#path = path
  }

  /** Returns the empty configuration if the file is missing, damaged, unreadable or from an earlier boot. */
  read(): DnsConfig {
    const changes = readSavedState(this.#env, this.#path, changesShape, (path) => {
      // A skepd that was killed in a write leaves a last line without its line break.
      const lines = readBootText(path)?.split('\n').slice(0, -1)
      return lines && `[${lines.join(',')}]`
    })
    const state = new DnsState()
    for (const change of changes ?? []) state.apply(change)
    return { zones: [...state.zones.values()], sandboxes: [...state.sandboxes.values()] }
  }

  /**
   * Resolves when the file contains `config` or a later one.
   * @param change the difference between the previous call's `config` and this one. Without it, the whole file is
   * written.
   */
  save(config: DnsConfig, change?: DnsChange): Promise<void> {
    this.#config = config
    if (change === undefined) this.#appended = Infinity
    else this.#unwritten.push(change)
    return this.#writes.run()
  }

  remove(): Promise<void> {
    return this.#writes.alone(() => {
      this.#appended = Infinity
      return rm(this.#path, { force: true })
    })
  }

  async #write(): Promise<void> {
    const changes = this.#unwritten.splice(0)
    this.#appended += changes.length
    try {
      if (this.#appended <= maxAppendedChanges && existsSync(this.#path)) {
        // Without O_CREAT, so that a deleted file does not come back without its first line.
        await appendFile(this.#path, changes.map(toLine).join(''), { flag: O_WRONLY | O_APPEND })
      } else {
        this.#appended = 0
        await writeBootText(this.#path, toLine(diffDns(emptyDnsConfig, this.#config)))
      }
    } catch (error) {
      this.#appended = Infinity
      throw error
    }
  }
}

const toLine = (change: DnsChange) => `${JSON.stringify(change)}\n`
