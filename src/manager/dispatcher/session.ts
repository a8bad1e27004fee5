import { Budget } from '../../env/budget.js'
import type { Env } from '../../env/env.js'
import type { ErrorBoundary } from '../../env/error-boundary.js'
import { newId } from '../../env/id.js'
import { SwarmError } from '../../model/errors.js'
import type { Sites } from '../../model/services/sites.js'
import type { Commit, View } from '../../store/store.js'
import {
  CloseCode,
  decodeAgentLogFrame,
  decodeAgentMessage,
  encodeMessage,
  type AgentMessage,
  type Connection,
  type LogFrame,
  type ManagerMessage,
} from '../../wire/index.js'
import { AssignmentSet } from './assignment-set.js'
import type { NetworkFeed } from './networks/network-feed.js'
import type { NetworkSet } from './networks/network-set.js'

/**
 * Decides which HTTP routes and TLS certificates ("sites") each node gets for its instances of Skep's reverse proxy.
 */
export interface SiteSource {
  /** @returns the IDs of the nodes whose sites may have changed. */
  onCommit(commit: Commit): readonly string[]
  /** Discards the cached sites. @returns the IDs of the nodes whose sites may have changed. */
  invalidate(): readonly string[]
  /**
   * Returns the sites that a node must have, or undefined if it must forget them.
   * @param sent the last result for this session. It is returned again if nothing has changed.
   */
  of(nodeId: string, sent: Sites | undefined): Sites | undefined
}

/** An agent that sends no `hello` within this time after connecting is disconnected. */
export const helloTimeoutMs = 5000
/** A worker with more unsent bytes than this counts as slow, and no more changes are queued for it. */
const slowBytes = 1024 * 1024
const slowPollMs = 200
/** Limit of a session's send buffer, in case a node keeps sending requests without reading the responses. */
const maxUnreadBytes = 128 * 1024 * 1024

/** The callbacks that a session needs from the dispatcher. */
export interface SessionHost {
  /** Catches unexpected errors by task or node ID, and retries that task or node later. */
  readonly errors: ErrorBoundary
  readonly networks: NetworkFeed
  readonly sites: SiteSource | undefined
  onMessage(session: Session, message: AgentMessage): void
  onLogFrame(session: Session, frame: LogFrame): void
  /** Called once, when either side closes the connection. */
  onClosed(session: Session): void
}

/** One node's connection to the dispatcher. Encodes and decodes messages, and gives assignments sequence numbers. */
export class Session {
  readonly id: string
  readonly nodeId: string
  /** The remote address of the connection. */
  readonly addr: string
  /** True once the node has sent `hello` and is registered. Only an open session gets assignments. */
  isOpen = false
  /** The `CloseCode` with which the connection ended. */
  closeCode: number | undefined
  /** Rate-limits node description updates: each is a Raft write and may reconfigure the network on every node. */
  readonly descriptions: Throttle
  /** Rate-limits the node's queries about which images are still needed, because each query reads all services. */
  readonly imageQueries: Throttle
  readonly pruneReports: Throttle
  readonly #resyncs: Throttle
  readonly #env: Env
  readonly #connection: Connection
  readonly #host: SessionHost
  readonly #assignments: AssignmentSet
  readonly #tables: NetworkSet
  #closed = false
  #cancelHello: () => void
  #cancelSlow: (() => void) | undefined
  /** Sequence number of the last assignment set sent. The next incremental set applies to it. */
  #position = 0
  #wantsComplete = true
  /** Revision of the overlay network state that was last sent to the node. */
  #tablesRevision = 0
  /** The sites that were last sent to the node. */
  #sites: Sites | undefined

  constructor(
    env: Env,
    view: View,
    host: SessionHost,
    peer: { readonly connection: Connection; readonly nodeId: string; readonly addr: string },
  ) {
    this.#env = env
    this.id = newId(env)
    this.nodeId = peer.nodeId
    this.addr = peer.addr
    this.#connection = peer.connection
    this.#host = host
    this.descriptions = new Throttle(env)
    this.imageQueries = new Throttle(env)
    this.pruneReports = new Throttle(env)
    this.#resyncs = new Throttle(env)
    this.#assignments = new AssignmentSet(
      view,
      peer.nodeId,
      (task) => host.networks.holds(task),
      (id, error) => host.errors.fail(id, error),
    )
    this.#tables = host.networks.newSet(peer.nodeId)
    this.#cancelHello = env.after(helloTimeoutMs, () => this.close(CloseCode.Silent, 'no hello came'))
    peer.connection.onMessage((data) => this.#receive(data))
    peer.connection.onClose((code, reason) => {
      if (!this.#closed) env.log.debug({ node: peer.nodeId, code, reason }, 'a session ended')
      this.closeCode = code
      this.#end()
    })
  }

  get isClosed(): boolean {
    return this.#closed
  }

  greeted(): void {
    this.#cancelHello()
  }

  send(message: ManagerMessage): void {
    if (this.#closed) return
    if (this.#connection.bufferedAmount > maxUnreadBytes)
      this.close(CloseCode.Silent, 'the node reads nothing')
    else this.#connection.send(encodeMessage(message))
  }

  close(code: number, reason: string): void {
    if (this.#closed) return
    this.#connection.close(code, reason)
    this.#end()
  }

  /** Marks one of the node's tasks as possibly changed. @returns whether the caller should schedule `pushChanges`. */
  touch(taskId: string): boolean {
    this.#assignments.touch(taskId)
    return this.isOpen
  }

  /** Resends all assignments and the full overlay network state to a node that is out of sync. */
  resync(): void {
    this.#resyncs.run(() => {
      this.forgetSent()
      this.#host.errors.tryKey(this.nodeId, () => this.pushChanges())
    })
  }

  /** Makes the next push a complete one. */
  forgetSent(): void {
    this.#wantsComplete = true
    this.#tables.reset()
  }

  /** Sends what changed since the last time: one message each for the sites, the assignments and the network tables. */
  pushChanges(): void {
    if (this.#closed || !this.isOpen || this.#cancelSlow !== undefined) return
    if (this.#connection.bufferedAmount > slowBytes) {
      this.#wantsComplete = true
      this.#awaitDrain()
      return
    }
    this.#pushSites()
    this.#pushAssignments()
    this.#pushTables()
  }

  /**
   * Sends the reverse proxy's routes. They go first, so that a node knows about its proxies before it acknowledges any
   * network state.
   */
  #pushSites(): void {
    const sites = this.#host.sites?.of(this.nodeId, this.#sites)
    if (sites !== this.#sites) this.send({ type: 'sites', ...(sites && { sites }) })
    this.#sites = sites
  }

  #pushAssignments(): void {
    const kind = this.#wantsComplete ? 'complete' : 'incremental'
    this.#wantsComplete = false
    const changes = kind === 'complete' ? this.#assignments.complete() : this.#assignments.takeChanges()
    if (kind === 'incremental' && changes.length === 0) return
    const appliesTo = kind === 'complete' ? 0 : this.#position
    this.#position++
    this.send({ type: 'assignments', kind, appliesTo, resultsIn: this.#position, changes })
  }

  #pushTables(): void {
    const changes = this.#tables.takeChanges()
    if (changes === undefined) return
    const appliesTo = changes.kind === 'complete' ? 0 : this.#tablesRevision
    this.#tablesRevision = changes.revision
    this.send({ type: 'network-tables', appliesTo, ...changes })
  }

  /**
   * Retries `pushChanges` after a delay, to give a slow worker's send buffer time to drain. The worker then gets its
   * full set of assignments instead of all the changes that it missed.
   */
  #awaitDrain(): void {
    this.#cancelSlow = this.#env.after(slowPollMs, () => {
      this.#cancelSlow = undefined
      this.#host.errors.tryKey(this.nodeId, () => this.pushChanges())
    })
  }

  #receive(data: string | Buffer): void {
    if (this.#closed) return
    try {
      if (typeof data !== 'string') {
        this.#host.onLogFrame(this, decodeAgentLogFrame(data))
        return
      }
      const message = decodeAgentMessage(data)
      if (message !== undefined) this.#host.onMessage(this, message)
    } catch (error) {
      if (!(error instanceof SwarmError)) throw error
      this.#env.log.warn({ node: this.nodeId, err: error }, 'bad message from a node')
      this.close(CloseCode.BadMessage, error.message)
    }
  }

  #end(): void {
    if (this.#closed) return
    this.#closed = true
    this.isOpen = false
    this.#cancelHello()
    this.#cancelSlow?.()
    this.descriptions.cancel()
    this.imageQueries.cancel()
    this.pruneReports.cancel()
    this.#resyncs.cancel()
    this.#host.onClosed(this)
  }
}

/** Limits a node's expensive requests to one per second, after a short burst. A new request replaces a waiting one. */
class Throttle {
  readonly #env: Env
  readonly #budget: Budget
  #cancel: (() => void) | undefined

  constructor(env: Env) {
    this.#env = env
    this.#budget = new Budget(env, { perSecond: 1, burst: 3 })
  }

  /** Runs `work` as soon as the rate limit allows. Cancels any earlier work that is still waiting. */
  run(work: () => void): void {
    this.cancel()
    const { waitMs } = this.#budget
    if (waitMs > 0) {
      this.#cancel = this.#env.after(waitMs, () => this.run(work))
      return
    }
    this.#budget.spend(1)
    work()
  }

  cancel(): void {
    this.#cancel?.()
    this.#cancel = undefined
  }
}
