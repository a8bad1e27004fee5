import { existsSync, watch } from 'node:fs'
import type { AddressInfo } from 'node:net'
import { basename, dirname } from 'node:path'
import type { Env } from '../../../../env/env.js'
import { errorText } from '../../../../model/errors.js'
import { resolverAddress } from '../../addresses.js'
import { namespaceAt } from '../../namespace-at.js'
import { Coalescer } from '../../coalescer.js'
import type { NetlinkRequest } from '../../netlink/messages.js'
import type { Channel } from '../channel.js'
import type { DnsSandbox } from '../config.js'
import type { DnsServerRequest } from '../protocol.js'
import { commitNftables } from './nftables.js'
import { buildRedirectRules, removeRedirect } from './redirect.js'
import { bindUdp, isLoopbackUp, listenTcp } from './sockets.js'

/**
 * How often to poll while Docker sets up a container's network namespace. Before version 28, Docker does this after it
 * calls Skep's network plugin: it creates a file, mounts the namespace on it, and brings up the loopback device. Only
 * the first of these steps triggers inotify, so the others need polling.
 */
const pollEveryMs = 2
/**
 * How often to poll for the network namespace's file while inotify is also watching for it. This is a safety net,
 * because inotify misses the file if its directory is replaced.
 */
const watchedPollEveryMs = 500
const appearWithinMs = 60_000

export interface SandboxTools {
  readonly env: Env
  readonly server: Channel<DnsServerRequest, unknown>
  /** Returns false once this instance has been superseded, and must leave the containers' nftables rules alone. */
  readonly mayChangeRules: () => boolean
}

/** Maintains the DNS server's sockets in one container's network namespace, and the rules that redirect to them. */
export class ServedSandbox {
  /** The container's desired DNS configuration. Undefined once the container has left its last overlay network. */
  desired: DnsSandbox | undefined
  /** The error of the last `reconcile`, if it failed. */
  problem: string | undefined
  readonly path: string
  readonly #tools: SandboxTools
  readonly #work = new Coalescer(() => this.#reconcile())
  /** The inode number of the network namespace that holds the DNS sockets. Undefined if no sockets are open. */
  #served: number | undefined
  /** When to stop waiting for the network namespace to appear, on the monotonic clock. Undefined once it exists. */
  #appearByMs: number | undefined
  #cancelPoll: () => void = () => undefined

  constructor(path: string, tools: SandboxTools) {
    this.path = path
    this.#tools = tools
    this.#appearByMs = tools.env.monotonicMs() + appearWithinMs
  }

  /** True if DNS is being served in the namespace, or the namespace is expected to appear soon. */
  get isActive(): boolean {
    return this.#served !== undefined || this.#isExpected
  }

  /** True if DNS is being served in the namespace, and there is nothing left to reconcile. */
  get isSettled(): boolean {
    return this.#served !== undefined && this.desired !== undefined && this.problem === undefined
  }

  get #isExpected(): boolean {
    return this.desired !== undefined && this.#tools.env.monotonicMs() < (this.#appearByMs ?? 0)
  }

  /**
   * Brings the DNS sockets and redirect rules in line with `desired`. Resolves without waiting if the network namespace
   * does not exist yet, and never rejects.
   */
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
    if (!this.#isExpected) return
    const again = () => void this.reconcile()
    const cancelWatch = awaitFile(this.path, again)
    const cancelTimer = this.#tools.env.after(cancelWatch ? watchedPollEveryMs : pollEveryMs, again)
    this.#cancelPoll = () => {
      cancelWatch?.()
      cancelTimer()
    }
  }

  async #apply(): Promise<void> {
    const { desired } = this
    const present = namespaceAt(this.path)
    if (this.#served !== undefined) {
      if (this.#served === present && desired !== undefined) return
      if (this.#served === present) this.#unredirect()
      await this.#close()
    }
    if (desired === undefined) return
    if (present !== undefined && (await isLoopbackUp(this.path))) {
      this.#appearByMs = undefined
      await this.#open()
      this.#served = present
    } else if (this.#appearByMs !== undefined && !this.#isExpected && existsSync(this.path)) {
      throw new Error(`${this.path} is no network namespace: run the engine in the mount namespace of skepd`)
    }
  }

  async #open(): Promise<void> {
    try {
      const udp = await this.#listen(bindUdp)
      const tcp = await this.#listen(listenTcp)
      this.#commit(buildRedirectRules({ udp, tcp }))
    } catch (error) {
      await this.#close()
      throw error
    }
  }

  /** Opens a listening socket in the container's namespace, hands it to the DNS server, and returns its port. */
  async #listen(open: typeof bindUdp | typeof listenTcp): Promise<number> {
    const socket = await open(this.path, resolverAddress)
    const { port } = socket.address() as AddressInfo
    await this.#tools.server.request({ type: 'listen', sandbox: this.path }, socket)
    return port
  }

  #unredirect(): void {
    try {
      this.#commit(removeRedirect)
    } catch (error) {
      // Ignores the error if the namespace is gone, which usually means that the container has stopped.
      if (namespaceAt(this.path) !== undefined) throw error
    }
  }

  async #close(): Promise<void> {
    await this.#tools.server.request({ type: 'close', sandbox: this.path })
    this.#served = undefined
  }

  #commit(batch: readonly NetlinkRequest[]): void {
    if (this.#tools.mayChangeRules()) commitNftables(this.path, batch)
  }
}

/**
 * Watches for a file to appear, and calls `listener` whenever it may have been created.
 * @returns a function that stops watching, or undefined if the file already exists or its directory cannot be watched.
 */
function awaitFile(path: string, listener: () => void): (() => void) | undefined {
  if (existsSync(path)) return undefined
  try {
    const watcher = watch(dirname(path), (_event, name) => {
      if (name === basename(path)) listener()
    }).on('error', listener)
    if (!existsSync(path)) return () => watcher.close()
    watcher.close()
  } catch {
    // The directory is missing too, or the host has run out of inotify watches. The caller falls back to polling.
  }
  return undefined
}
