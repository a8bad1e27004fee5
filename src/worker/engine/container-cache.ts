import type { ContainerSummary, ReceivedEvent } from '../../client/responses.js'
import { anySignal } from '../../env/any-signal.js'
import type { Env } from '../../env/env.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { EngineApi } from './api.js'
import type { HostEngine } from './interface.js'

/** The events that change which containers exist, their names, and whether they run. */
const listChanges = ['create', 'rename', 'start', 'die', 'stop', 'destroy']
/**
 * After this many events without a call of `list`, the cache drops its snapshot and closes the stream. dockerd starts
 * to drop events only when 1,024 are queued for a client, so the cache never misses one unnoticed. Behaviour: moby
 * daemon/events/events.go, bufferSize.
 */
const maxUnreadEvents = 256

/** A full listing, with the stream of events that was opened before it. It is valid while that stream is open. */
interface Snapshot {
  readonly containers: Map<string, ContainerSummary>
  /** The ID of the container of each event since the last call of `list`. */
  readonly changedIds: string[]
}

/**
 * Lists the engine's containers at a cost that does not grow with their number. After one full listing, it reads only
 * the containers for which the engine has sent an event.
 *
 * dockerd sends `start` after its list shows the container as running, but may send `die` before its list shows the
 * exit. So a container that is listed as stopped really is. One that is listed as running may have exited, so
 * inspect it before acting on it.
 */
export class ContainerCache {
  readonly #env: Env
  readonly #api: EngineApi
  readonly #closed: AbortSignal
  readonly #reads = new SerialQueue()
  #snapshot: Snapshot | undefined

  /**
   * @param closed ends the stream of events when it aborts. After that, each call reads all containers from the engine.
   */
  constructor(env: Env, engine: HostEngine, closed: AbortSignal) {
    this.#env = env
    this.#api = new EngineApi(engine)
    this.#closed = closed
  }

  /** Lists running and stopped containers. Their health and networks may be out of date. @throws like `EngineApi`. */
  list(): Promise<readonly ContainerSummary[]> {
    // Podman can be configured to send no events.
    if (this.#api.engine.kind === 'podman' || this.#closed.aborted) return this.#api.listContainers()
    return this.#reads.run(async () => {
      let snapshot = this.#snapshot
      if (snapshot === undefined) snapshot = await this.#takeSnapshot()
      else await this.#readChanges(snapshot)
      return [...snapshot.containers.values()]
    })
  }

  async #takeSnapshot(): Promise<Snapshot> {
    const snapshot: Snapshot = { containers: new Map(), changedIds: [] }
    const dropped = new AbortController()
    const { signal, release } = anySignal([this.#closed, dropped.signal])
    const drop = () => {
      if (this.#snapshot === snapshot) this.#snapshot = undefined
      dropped.abort(new Error('the snapshot of the containers is dropped'))
      release()
    }
    try {
      const events = await this.#api.events({ type: ['container'], event: listChanges }, signal)
      this.#snapshot = snapshot
      void this.#follow(events, snapshot).then(drop)
      await this.#readAll(snapshot)
      return snapshot
    } catch (error) {
      drop()
      throw error
    }
  }

  /** Resolves when the events can no longer keep the snapshot current. */
  async #follow(events: AsyncIterable<ReceivedEvent>, { changedIds }: Snapshot): Promise<void> {
    try {
      for await (const { Actor, id } of events) {
        changedIds.push(Actor?.ID ?? id ?? '')
        if (changedIds.length > maxUnreadEvents) return
      }
    } catch (error) {
      this.#env.log.debug({ err: error }, 'lost the event stream of the engine; listing its containers again')
    }
  }

  async #readAll({ containers, changedIds }: Snapshot): Promise<void> {
    const covered = changedIds.length
    const listed = await this.#api.listContainers()
    containers.clear()
    for (const container of listed) containers.set(container.Id, container)
    changedIds.splice(0, covered)
  }

  async #readChanges({ containers, changedIds }: Snapshot): Promise<void> {
    const covered = changedIds.length
    if (covered === 0) return
    const ids = [...new Set(changedIds)]
    const listed = await this.#api.listContainers({ id: ids })
    for (const id of ids) containers.delete(id)
    for (const container of listed) containers.set(container.Id, container)
    changedIds.splice(0, covered)
  }
}
