import { inTime } from '../../../env/deadline.js'
import { sleep, type Env } from '../../../env/env.js'
import { hasCode, SwarmError } from '../../../model/errors.js'
import type { Discovered } from '../../../routes/access/task-requests.js'
import { emptyTables, type TableSet } from '../../../store/schema.js'
import type { Callee } from '../../../wire/rpc/index.js'
import {
  discoverableTables,
  discoverCall,
  pageLength,
  type Discoverable,
  type DiscoveredChange,
  type DiscoveryResponse,
} from '../calls.js'

/** The minimum interval between refreshes, so that a task cannot flood the managers by sending many requests. */
const freshMs = 1000
/** How long a read waits for a refresh before it returns the cached objects. */
const refreshTimeoutMs = 1000
/** How long a read waits while the cache is empty. It is long enough for all managers to restart. */
const firstLoadMs = 20_000
const pollMs = 100

/**
 * A node's cache of the objects that it serves on the discovery socket, a read-only Docker API for tasks such as
 * Traefik. The cache is refreshed from the leader only when it is read.
 */
export class DiscoveryCache {
  readonly #env: Env
  readonly #managers: Pick<Callee, 'call'>
  #cache: (Discovered & { readonly view: TableSet }) | undefined
  /** The store version that the cache reflects. -1 makes the next refresh fetch everything. */
  #version = -1
  /** Why the last refresh failed. */
  #failure: unknown
  #dueMs = -Infinity
  #refreshed: Promise<void> | undefined

  constructor(env: Env, managers: Pick<Callee, 'call'>) {
    this.#env = env
    this.#managers = managers
  }

  /**
   * Returns the cached objects, after a refresh if one is due. If the refresh fails or is slow, returns the stale
   * objects, because Traefik drops the routes of each service whose tasks it cannot list.
   * @throws {SwarmError} only if nothing is cached yet: PermissionDenied if this node has no task labelled
   * `skep.api=discover`; Unavailable.
   */
  async read(): Promise<Discovered> {
    const env = this.#env
    const endMs = env.monotonicMs() + firstLoadMs
    for (;;) {
      if (env.monotonicMs() >= this.#dueMs) this.#refreshed = inTime(env, refreshTimeoutMs, this.#refresh())
      await this.#refreshed
      if (this.#cache !== undefined) return this.#cache
      // While a slow refresh is running, `#failure` is from an earlier refresh. Ignore that refusal, because the node
      // may have received a task with the label since.
      const isRefreshing = this.#dueMs === Infinity
      if (!isRefreshing && hasCode(this.#failure, 'PermissionDenied')) throw this.#failure
      if (env.monotonicMs() >= endMs) {
        const text = "this node has not received the swarm's services from a manager yet: try again"
        throw new SwarmError('Unavailable', text, { cause: this.#failure })
      }
      await sleep(env, pollMs)
    }
  }

  async #refresh(): Promise<void> {
    this.#dueMs = Infinity
    try {
      const { version, changes, managers } = await this.#managers.call(discoverCall, { since: this.#version })
      // A full listing can include changes after `version`. The next refresh applies them again, which is harmless.
      const view = changes === undefined || this.#cache === undefined ? await this.#list() : this.#cache.view
      for (const change of changes ?? []) apply(view, change)
      this.#cache = { view, managers }
      this.#version = version
      this.#failure = undefined
    } catch (error) {
      if (this.#failure === undefined)
        this.#env.log.warn({ err: error }, 'could not refresh the discovery socket; it keeps its last data')
      this.#failure = error
      // Fetch everything next time. The managers may have been restored from a backup, in which case they reuse version
      // numbers.
      this.#version = -1
    }
    this.#dueMs = this.#env.monotonicMs() + freshMs
  }

  async #list(): Promise<TableSet> {
    const view = emptyTables()
    for (const table of discoverableTables) {
      for (let afterId: string | undefined = ''; afterId !== undefined;) {
        const { changes = [] }: DiscoveryResponse = await this.#managers.call(discoverCall, {
          table,
          afterId,
        })
        for (const change of changes) apply(view, change)
        afterId = changes[pageLength - 1]?.id
      }
    }
    return view
  }
}

function apply<K extends keyof Discoverable>(
  view: {
    readonly [T in keyof Discoverable]: { set(id: string, object: Discoverable[T] | undefined): void }
  },
  { table, id, object }: DiscoveredChange<K>,
): void {
  view[table].set(id, object)
}
