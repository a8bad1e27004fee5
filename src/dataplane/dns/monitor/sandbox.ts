import { existsSync } from 'node:fs'
import type { AddressInfo } from 'node:net'
import type { Env } from '../../../env/env.js'
import { errorText } from '../../../model/errors.js'
import { resolverAddress } from '../../addresses.js'
import type { Programs } from '../../apply/programs.js'
import { Merging } from '../../merging.js'
import type { Channel } from '../channel.js'
import type { DnsSandbox } from '../config.js'
import type { DnsServerRequest } from '../protocol.js'
import { redirectRules, removeRedirect } from './redirect.js'
import { bindUdp, isLoopbackUp, listenTcp, namespaceAt } from './sockets.js'

/** Docker before 28 mounts the namespace only after it has called our plugin. */
const pollEveryMs = 4
const appearWithinMs = 60_000

export interface SandboxTools {
  readonly env: Env
  readonly programs: Programs
  readonly server: Channel<DnsServerRequest, unknown>
  /** False once a successor has started. */
  readonly mayChangeRules: () => boolean
}

/** Keeps the server's sockets and the redirect in one network namespace. */
export class ServedSandbox {
  /** Undefined once the container has left its last overlay network. */
  desired: DnsSandbox | undefined
  /** Why the last `reconcile` failed. */
  problem: string | undefined
  readonly #path: string
  readonly #tools: SandboxTools
  readonly #work = new Merging(() => this.#reconcile())
  /** Inode of the namespace that has the sockets. */
  #served: number | undefined
  /** Undefined once the namespace has appeared. */
  #appearByMs: number | undefined
  #cancelPoll: () => void = () => undefined

  constructor(path: string, tools: SandboxTools) {
    this.#path = path
    this.#tools = tools
    this.#appearByMs = tools.env.monotonicMs() + appearWithinMs
  }

  /** The namespace is served, or about to appear. */
  get isActive(): boolean {
    return this.#served !== undefined || this.#isExpected
  }

  get #isExpected(): boolean {
    return this.desired !== undefined && this.#tools.env.monotonicMs() < (this.#appearByMs ?? 0)
  }

  /** Does not wait for a namespace to appear. Never rejects. */
  reconcile(): Promise<void> {
    return this.#work.run()
  }

  async #reconcile(): Promise<void> {
    this.#cancelPoll()
    try {
      await this.#apply()
      this.problem = undefined
    } catch (error) {
      this.problem = errorText(error)
    }
    if (this.#isExpected) this.#cancelPoll = this.#tools.env.after(pollEveryMs, () => void this.reconcile())
  }

  async #apply(): Promise<void> {
    const { desired } = this
    const present = namespaceAt(this.#path)
    if (this.#served !== undefined) {
      if (this.#served === present && desired !== undefined) return
      if (this.#served === present) await this.#unredirect()
      await this.#close()
    }
    if (desired === undefined) return
    if (present !== undefined && (await isLoopbackUp(this.#path))) {
      this.#appearByMs = undefined
      await this.#open(desired)
      this.#served = present
    } else if (this.#appearByMs !== undefined && !this.#isExpected && existsSync(this.#path)) {
      throw new Error(`${this.#path} is no network namespace: run the engine in the mount namespace of skepd`)
    }
  }

  async #open({ hasEngineResolver }: DnsSandbox): Promise<void> {
    try {
      const [udp, tcp] = [await this.#listen(bindUdp), await this.#listen(listenTcp)]
      await this.#nft(redirectRules({ udp, tcp }, hasEngineResolver))
    } catch (error) {
      await this.#close()
      throw error
    }
  }

  /** @returns the port. */
  async #listen(open: typeof bindUdp | typeof listenTcp): Promise<number> {
    const socket = await open(this.#path, resolverAddress)
    const { port } = socket.address() as AddressInfo
    await this.#tools.server.request({ type: 'listen', sandbox: this.#path }, socket)
    return port
  }

  async #unredirect(): Promise<void> {
    try {
      await this.#nft(removeRedirect)
    } catch (error) {
      // Usually the container has stopped, and the engine is removing the namespace.
      if (namespaceAt(this.#path) !== undefined) throw error
    }
  }

  async #close(): Promise<void> {
    await this.#tools.server.request({ type: 'close', sandbox: this.#path })
    this.#served = undefined
  }

  async #nft(script: string): Promise<void> {
    const { programs, mayChangeRules } = this.#tools
    if (mayChangeRules()) await programs.run('nsenter', [`--net=${this.#path}`, 'nft', script])
  }
}
