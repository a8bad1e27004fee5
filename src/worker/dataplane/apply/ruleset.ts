import type { Logger } from '../../../env/log.js'
import { errorText } from '../../../model/errors.js'
import { enter } from './kernel.js'
import {
  comparable,
  mainTable,
  nftObjects,
  objectDifferences,
  PlanParser,
  removingScript,
  replacingScript,
  tableScript,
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
  readonly #parser = new PlanParser()
  /** The body of the last `load` that succeeded, and its objects. */
  #loaded: { readonly body: string; readonly objects: Objects } | undefined
  /** The kernel may have something else. */
  #isDoubted = false
  /** How `nft` lists the loaded objects. Undefined until a comparison needs it. */
  #expected: Objects | undefined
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

  /** The namespace is new. */
  assumeEmpty(): void {
    this.#setLoaded('', new Map())
  }

  /** Loads what changed, in one transaction. Resolves when it is in force. */
  async load(body: string): Promise<void> {
    const loaded = this.#isDoubted ? undefined : this.#loaded
    if (loaded?.body === body) return
    const desired = this.#parser.parse(body)
    const update = loaded && updatingScript(loaded.objects, desired, this.#table)
    this.#isDoubted = true
    if (update !== '') await this.#nft(update ?? replacingScript(desired, this.#table))
    this.#setLoaded(body, desired)
  }

  /** Whether the kernel has a table of this name, whoever loaded it. */
  async exists(): Promise<boolean> {
    return (await this.#list()).size > 0
  }

  /** What somebody else changed since the last `load`. */
  async differences(): Promise<readonly string[]> {
    if (this.#loaded === undefined) return []
    this.#expected ??= await this.#listElsewhere(this.#loaded.objects)
    if (this.#expected === undefined) return []
    return objectDifferences(comparable(await this.#list()), this.#expected, this.#table)
  }

  /** Makes the next `load` replace everything. */
  doubt(): void {
    this.#isDoubted = true
  }

  async remove(): Promise<void> {
    this.#loaded = undefined
    await this.#nft(removingScript(this.#table))
  }

  #setLoaded(body: string, objects: Objects): void {
    this.#loaded = { body, objects }
    this.#isDoubted = false
    this.#expected = undefined
  }

  /**
   * `nft` does not list rules in the words in which they were loaded. So this loads them into a temporary namespace, where
   * nobody else can change them, and lists them there.
   */
  async #listElsewhere(objects: Objects): Promise<Objects | undefined> {
    if (objects.size === 0) return objects
    try {
      const args = ['--net', 'sh', '-c', `nft -f - && nft list table ${this.#table}`]
      return comparable(
        nftObjects(await this.#programs.run('unshare', args, tableScript(objects, this.#table))),
      )
    } catch (error) {
      this.#log.warn(
        { error: errorText(error) },
        'dataplane: cannot compare the nftables rules; loading them again',
      )
      this.doubt()
      return undefined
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
