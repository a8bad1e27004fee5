import type { Logger } from '../../../env/log.js'
import { errorText } from '../../../model/errors.js'
import { wrapInNamespace } from './kernel.js'
import {
  normalizeListing,
  mainTable,
  parseNftObjects,
  listObjectDifferences,
  PlanParser,
  buildRemoveScript,
  buildReplaceScript,
  buildTableScript,
  buildUpdateScript,
  type Objects,
  type NftTable,
} from './nftables.js'
import { CommandError, type CommandRunner } from './command-runner.js'

/** Manages one of Skep's nftables tables in one network namespace. */
export class Ruleset {
  readonly #name: string | undefined
  readonly #runner: CommandRunner
  readonly #log: Logger
  readonly #table: NftTable
  readonly #parser = new PlanParser()
  /** The nftables text that was last loaded successfully, and the objects (such as chains and sets) parsed from it. */
  #loaded: { readonly body: string; readonly objects: Objects } | undefined
  /** True if the kernel's table may differ from `#loaded`. */
  #isInvalidated = false
  /** The expected output of `nft list` if no other process has changed the table. Computed on first use. */
  #expected: Objects | undefined
  #transactions = 0

  /** @param name the namespace's name, or undefined for the host's namespace. */
  constructor(name: string | undefined, runner: CommandRunner, log: Logger, table = mainTable) {
    this.#table = table
    this.#name = name
    this.#runner = runner
    this.#log = log
  }

  /** How many nftables transactions this object has committed. Used to detect changes made by other processes. */
  get transactions(): number {
    return this.#transactions
  }

  /** Records that the table is empty. Call it for a newly created namespace. */
  assumeEmpty(): void {
    this.#setLoaded('', new Map())
  }

  /** Loads the changed objects in one transaction. Resolves when they are in effect. */
  load(body: string): Promise<void> {
    return Ruleset.loadAll(new Map([[this, body]]))
  }

  /** Loads several tables of one namespace in one transaction. Only the first changed table counts it in `transactions`. */
  static async loadAll(bodies: ReadonlyMap<Ruleset, string>): Promise<void> {
    const loads = [...bodies].flatMap(([ruleset, body]) => ruleset.#beginLoad(body) ?? [])
    const first = loads.find(({ script }) => script !== '')
    if (first !== undefined) await first.ruleset.#nft(loads.map(({ script }) => script).join(''))
    for (const { ruleset, body, objects } of loads) ruleset.#setLoaded(body, objects)
  }

  /** Whether the kernel has a table of this name, even one that another process loaded. */
  async exists(): Promise<boolean> {
    return (await this.#list()).size > 0
  }

  /** Returns the changes that other processes have made since the last `load`. */
  async differences(): Promise<readonly string[]> {
    if (this.#loaded === undefined) return []
    this.#expected ??= await this.#listInScratchNamespace(this.#loaded.objects)
    if (this.#expected === undefined) return []
    return listObjectDifferences(normalizeListing(await this.#list()), this.#expected, this.#table)
  }

  /** Makes the next `load` replace the whole table. */
  invalidate(): void {
    this.#isInvalidated = true
  }

  async remove(): Promise<void> {
    this.#loaded = undefined
    await this.#nft(buildRemoveScript(this.#table))
  }

  /**
   * Returns the script that loads `body`, or undefined if it is already loaded. Invalidates the table until the script
   * has succeeded.
   */
  #beginLoad(body: string) {
    const loaded = this.#isInvalidated ? undefined : this.#loaded
    if (loaded?.body === body) return undefined
    const objects = this.#parser.parse(body)
    const update = loaded && buildUpdateScript(loaded.objects, objects, this.#table)
    this.#isInvalidated = true
    return { ruleset: this, body, objects, script: update ?? buildReplaceScript(objects, this.#table) }
  }

  #setLoaded(body: string, objects: Objects): void {
    this.#loaded = { body, objects }
    this.#isInvalidated = false
    this.#expected = undefined
  }

  /**
   * Returns our rules as `nft list` would print them, so that they can be compared with the live table. `nft` reformats
   * what it loads, so we load the rules into a throwaway namespace, safe from other processes, and list them there.
   */
  async #listInScratchNamespace(objects: Objects): Promise<Objects | undefined> {
    if (objects.size === 0) return objects
    try {
      const args = ['--net', 'sh', '-c', `nft -f - && nft list table ${this.#table}`]
      return normalizeListing(
        parseNftObjects(await this.#runner.run('unshare', args, buildTableScript(objects, this.#table))),
      )
    } catch (error) {
      this.#log.warn(
        { error: errorText(error) },
        'dataplane: cannot compare the nftables rules; loading them again',
      )
      this.invalidate()
      return undefined
    }
  }

  async #list(): Promise<Objects> {
    try {
      const [command, args] = wrapInNamespace(this.#name, 'nft', ['list', 'table', ...this.#table.split(' ')])
      return parseNftObjects(await this.#runner.run(command, args))
    } catch (error) {
      if (error instanceof CommandError && error.stderr.includes('No such file')) return new Map()
      throw error
    }
  }

  async #nft(script: string): Promise<void> {
    await this.#runner.run(...wrapInNamespace(this.#name, 'nft', ['-f', '-']), script)
    this.#transactions++
  }
}
