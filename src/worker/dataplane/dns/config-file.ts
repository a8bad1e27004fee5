import { appendFile } from 'node:fs/promises'
import { BootFile } from '../boot-file.js'
import { diffDns, DnsState, type DnsChange } from './change.js'
import { emptyDnsConfig, type DnsConfig } from './config.js'

/** Marks a complete line. JSON allows a tab after a value, but `JSON.stringify` never writes one. */
const endOfLine = '\t'
/** The file is compacted once the appended changes are this many bytes larger than the full configuration. */
const slackBytes = 64 * 1024

/**
 * Persists the DNS configuration, so that a restarted skepd has it even before it hears from a manager. The file
 * contains a full configuration, followed by one line per change. Calls must not overlap.
 */
export class DnsConfigFile {
  readonly #path: string
  readonly #file: BootFile<DnsConfig>
  /** Bytes that may be appended before the file is compacted. Zero if the file may end with a partial write. */
  #roomBytes = 0
  /** True if the file is not a single up-to-date snapshot: changes were appended, or a write has failed. */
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
      // Skips an incomplete line, which a crash or a full disk can leave.
      if (line.endsWith(endOfLine)) state.apply(JSON.parse(line) as DnsChange)
    }
    return state.config
  }

  /** @param change the difference between the previous call's configuration and `config`. */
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
   * Rewrites the file as a single full configuration, which also repairs a failed write.
   * @param config the configuration that was last passed to `write`.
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
