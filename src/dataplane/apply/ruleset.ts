import type { Logger } from '../../env/log.js'
import { errorText } from '../../model/errors.js'
import { enter } from './kernel.js'
import {
  mainTable,
  nftObjects,
  objectDifferences,
  removingScript,
  replacingScript,
  updatingScript,
  type Objects,
  type NftTable,
} from './nftables.js'
import { ProgramError, type Programs } from './programs.js'

/** One of our nftables tables in one network namespace. */
export class Ruleset {
  readonly #name: string | undefined
  readonly #programs: Programs
  readonly #log: Logger
  readonly #table: NftTable
  /** As we wrote it. Undefined: nothing is known of what the kernel has. */
  #loaded: Objects | undefined
  /** The same as `nft` lists it. */
  #listed: Objects | undefined
  #listing: Promise<void> = Promise.resolve()
  #transactions = 0

  /** @param name of the namespace; undefined: the host's own. */
  constructor(name: string | undefined, programs: Programs, log: Logger, table = mainTable) {
    this.#table = table
    this.#name = name
    this.#programs = programs
    this.#log = log
  }

  /** Number of successful transactions. The kernel reporting more than these means that another program was at work. */
  get transactions(): number {
    return this.#transactions
  }

  /** Loads what changed, in one transaction. Resolves when it is in force. */
  async load(body: string): Promise<void> {
    await this.#listing
    const wanted = nftObjects(body)
    const loaded = this.#loaded
    const update = loaded === undefined ? undefined : updatingScript(loaded, wanted, this.#table)
    if (update === '') return
    this.#loaded = undefined
    await this.#nft(update ?? replacingScript(wanted, this.#table))
    this.#loaded = wanted
    const isTouched = (header: string) => update === undefined || loaded?.get(header) !== wanted.get(header)
    this.#listing = this.#remember(wanted, isTouched)
  }

  /** Whether the kernel has a table of this name, whoever loaded it. */
  async exists(): Promise<boolean> {
    return (await this.#list()).size > 0
  }

  /** What somebody else changed since the last `load`. */
  async differences(): Promise<readonly string[]> {
    await this.#listing
    return this.#listed === undefined ? [] : objectDifferences(await this.#list(), this.#listed, this.#table)
  }

  /** Makes the next `load` replace everything. */
  doubt(): void {
    this.#loaded = undefined
  }

  async remove(): Promise<void> {
    await this.#listing
    this.#loaded = undefined
    this.#listed = undefined
    await this.#nft(removingScript(this.#table))
  }

  /** Waits for what `load` left to do. */
  async settle(): Promise<void> {
    await this.#listing
  }

  /**
   * Keeps how `nft` words what was just loaded. Objects that were not touched keep their old wording, so that a change
   * by somebody else in between is still seen. An object that is missing from the list was deleted by somebody else: it
   * keeps our wording, so that the next comparison reports it.
   */
  async #remember(wanted: Objects, isTouched: (header: string) => boolean): Promise<void> {
    const before = this.#listed
    try {
      const now = await this.#list()
      this.#listed = new Map(
        [...wanted].map(([header, text]) => [
          header,
          (isTouched(header) ? now : before)?.get(header) ?? text,
        ]),
      )
    } catch (error) {
      this.#log.warn(
        { error: errorText(error) },
        'dataplane: cannot list the nftables rules; loading them again',
      )
      this.#loaded = undefined
      this.#listed = undefined
    }
  }

  async #list(): Promise<Objects> {
    try {
      const [program, args] = enter(this.#name, 'nft', ['list', 'table', ...this.#table.split(' ')])
      return nftObjects(await this.#programs.run(program, args))
    } catch (error) {
      if (error instanceof ProgramError && error.stderr.includes('No such file')) return new Map()
      throw error
    }
  }

  async #nft(script: string): Promise<void> {
    await this.#programs.run(...enter(this.#name, 'nft', ['-f', '-']), script)
    this.#transactions++
  }
}
