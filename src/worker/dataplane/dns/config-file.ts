import { appendFile } from 'node:fs/promises'
import { BootFile } from '../boot-file.js'
import { diffDns, DnsState, type DnsChange } from './change.js'
import { emptyDnsConfig, type DnsConfig } from './config.js'

/** JSON allows a tab after a value, but `JSON.stringify` writes none. */
const endOfLine = '\t'
/** The changes may take this much more room than the configuration. */
const slackBytes = 64 * 1024

/**
 * Keeps the configuration for the next skepd, which may have no tables. The file has a whole configuration, and then one
 * line for each later change. Make one call at a time.
 */
export class DnsConfigFile {
  readonly #path: string
  readonly #file: BootFile<DnsConfig>
  /** How much may be appended. Zero if the end of the file is unknown. */
  #roomBytes = 0
  /** The file has lines of changes, or lacks a change. */
  #needsRewrite = false

  constructor(path: string) {
    this.#path = path
    this.#file = new BootFile(path)
  }

  async read(): Promise<DnsConfig> {
    const [whole, ...changes] = (await this.#file.readText())?.split('\n') ?? []
    if (whole === undefined) return emptyDnsConfig
    this.#needsRewrite = changes.length > 0
    const state = new DnsState()
    state.apply(diffDns(emptyDnsConfig, JSON.parse(whole) as DnsConfig))
    for (const line of changes) {
      // A crash or a full disk may have cut the last line.
      if (line.endsWith(endOfLine)) state.apply(JSON.parse(line) as DnsChange)
    }
    return state.config
  }

  /** @param change leads from the configuration of the previous call to `config`. */
  async write(config: DnsConfig, change: DnsChange): Promise<void> {
    const line = `\n${JSON.stringify(change)}${endOfLine}`
    const roomBytes = this.#roomBytes - line.length
    this.#roomBytes = 0
    this.#needsRewrite = true
    if (roomBytes < 0) return this.compact(config)
    await appendFile(this.#path, line, { mode: 0o600 })
    this.#roomBytes = roomBytes
  }

  /**
   * Leaves only a whole configuration in the file. An older skepd cannot read lines of changes.
   * @param config that of the previous call.
   */
  async compact(config: DnsConfig): Promise<void> {
    if (!this.#needsRewrite) return
    await this.#file.write(config)
    this.#needsRewrite = false
    this.#roomBytes = JSON.stringify(config).length + slackBytes
  }

  remove(): Promise<void> {
    this.#roomBytes = 0
    this.#needsRewrite = false
    return this.#file.remove()
  }
}
