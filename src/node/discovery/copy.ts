import { inTime } from '../../env/deadline.js'
import { sleep, type Env } from '../../env/env.js'
import { errorText, hasCode, SwarmError } from '../../model/errors.js'
import { emptyTables, type TableSet, type View } from '../../store/schema.js'
import {
  discoverableTables,
  discoverCall,
  pageLength,
  type DiscoveredChange,
  type DiscoveryRequest,
  type DiscoveryResponse,
} from './calls.js'
import type { Discoverable } from './redact.js'

/** The swarm as the discovery socket shows it. The tables that it does not show are empty. */
export interface Discovered extends Pick<DiscoveryResponse, 'managers'> {
  readonly view: View
}

/** The pause between two refreshes. However many requests a task sends, managers get no more calls. */
const freshMs = 1000
/** After this part of a refresh, reads get the old copy. */
const patienceMs = 1000
/** How long a read waits for the first copy. It allows for a restart of all managers. */
const firstCopyMs = 20_000
const pollMs = 100

/** A node's copy of the redacted objects. Only reads refresh it. */
export class DiscoveryCopy {
  readonly #env: Env
  readonly #managers: { call(name: string, args: unknown): Promise<unknown> }
  #copy: (Discovered & { readonly view: TableSet }) | undefined
  /** The store's version that the copy has reached. -1 makes the next refresh list all tables. */
  #version = -1
  /** Why the last refresh failed. */
  #failure: unknown
  #dueMs = -Infinity
  #refreshed: Promise<void> | undefined

  constructor(env: Env, managers: { call(name: string, args: unknown): Promise<unknown> }) {
    this.#env = env
    this.#managers = managers
  }

  /**
   * Returns the objects. If managers fail or refuse, returns the last ones, because Traefik drops the routes of each
   * service whose tasks it cannot list.
   * @throws {SwarmError} only without an earlier copy: PermissionDenied if this node has no such task; Unavailable.
   */
  async read(): Promise<Discovered> {
    const env = this.#env
    const endMs = env.monotonicMs() + firstCopyMs
    for (;;) {
      if (env.monotonicMs() >= this.#dueMs) this.#refreshed = inTime(env, patienceMs, this.#refresh())
      await this.#refreshed
      if (this.#copy !== undefined) return this.#copy
      if (hasCode(this.#failure, 'PermissionDenied')) throw this.#failure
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
      const { version, changes, managers } = await this.#call({ since: this.#version })
      // Pages can be newer than `version`. The next refresh then repeats their changes, which does no harm.
      const view = changes === undefined || this.#copy === undefined ? await this.#list() : this.#copy.view
      for (const change of changes ?? []) apply(view, change)
      this.#copy = { view, managers }
      this.#version = version
      this.#failure = undefined
    } catch (error) {
      if (this.#failure === undefined)
        this.#env.log.warn(
          { err: errorText(error) },
          'could not refresh the discovery socket; it keeps its last data',
        )
      this.#failure = error
      // The managers may return from a backup, and then use the same versions for other changes.
      this.#version = -1
    }
    this.#dueMs = this.#env.monotonicMs() + freshMs
  }

  async #list(): Promise<TableSet> {
    const view = emptyTables()
    for (const table of discoverableTables) {
      for (let afterId: string | undefined = ''; afterId !== undefined;) {
        const { changes = [] }: DiscoveryResponse = await this.#call({ table, afterId })
        for (const change of changes) apply(view, change)
        afterId = changes[pageLength - 1]?.id
      }
    }
    return view
  }

  async #call(request: DiscoveryRequest): Promise<DiscoveryResponse> {
    return (await this.#managers.call(discoverCall, request)) as DiscoveryResponse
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
