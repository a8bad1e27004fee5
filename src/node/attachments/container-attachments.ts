import { ignoring } from '../../env/expected-errors.js'
import type { NetworkIdentity } from '../../manager/control/attachments.js'
import type { HostEngine } from '../../worker/engine/interface.js'
import type { CreateBody, EndpointSettings } from '../../worker/engine/types.js'
import { inTime } from '../../env/deadline.js'
import { sleep, type Env } from '../../env/env.js'
import { newId } from '../../env/id.js'
import { SerialQueue } from '../../env/serial-queue.js'
import { activeStates } from '../../worker/executor/dockerd/container-states.js'
import type { AssignedTask } from '../../model/tasks/assigned-task.js'
import { SwarmError } from '../../model/errors.js'
import { buildLabel, buildNetwork } from './build-network.js'
import { buildDockerBody, listNetworkRefs, splitEndpoints } from './create-body.js'
import { EngineApi } from '../../worker/engine/api.js'
import {
  parseContainerEvent,
  isStranded,
  mayBeMember,
  listMemberships,
  getNamespaceRequest,
  getContainerId,
  resolveSwarmNetwork,
} from './memberships.js'
import { buildPodmanBody, type PreparedNetwork } from './podman.js'
import { cannotConnect, Reconciler, type ReconcilerHost } from './reconciler.js'
import { chosenSettings, localEndpoint } from './requests.js'

/** Interval between full reconciliations ("sweeps"), which detect attachments that the managers have deleted. */
const sweepMs = 60_000
const retryMs = 2000
/** The engine events to watch. Podman's filters use `died` and `remove` where Docker's use `die` and `destroy`. */
const eventFilters = {
  type: ['container', 'network'],
  event: ['start', 'die', 'died', 'destroy', 'remove', 'rename', 'disconnect'],
}
/** How long this node keeps a stopped container's networks set up, in case the engine is restarting the container. */
const lingerMs = 5000
/**
 * How long an API request waits for the managers to free addresses. The wait is limited, because users must be able to
 * stop containers while the managers are down.
 */
const settleMs = 5000
/** Stands in for the container ID while networks are set up for a container that Podman has not created yet. */
const noContainer = ''

export interface AttachmentsOptions extends Pick<ReconcilerHost, 'executor' | 'managers'> {
  readonly engine: HostEngine
}

interface Entry {
  readonly reconciler: Reconciler
  readonly queue: SerialQueue
  cancelTimer?: () => void
}

/**
 * Manages this node's standalone containers (`docker run --network`) in swarm networks. The managers reserve a
 * container's addresses and DNS names in an "attachment", but only while it runs. This class decides when a
 * `Reconciler` brings the two in line: around user requests, after engine events, and in periodic sweeps.
 * Behaviour: moby daemon/container_operations.go, findAndAttachNetwork; daemon/cluster/networks.go.
 */
export class ContainerAttachments {
  readonly #env: Env
  readonly #engine: EngineApi
  readonly #host: ReconcilerHost
  readonly #stopping = new AbortController()
  /** The standalone containers that use a swarm network on this node or have pending operations, by container ID. */
  readonly #entries = new Map<string, Entry>()
  /** The names of the running image builds. A build's attachment has this name in place of a container ID. */
  readonly #builds = new Set<string>()
  #cancelSweep: () => void = () => undefined
  #watching: Promise<void> | undefined

  constructor(env: Env, { engine, executor, managers }: AttachmentsOptions) {
    this.#env = env
    this.#engine = new EngineApi(engine)
    this.#host = { env, engine: this.#engine, executor, managers, signal: this.#stopping.signal }
  }

  get #isPodman(): boolean {
    return this.#engine.engine.kind === 'podman'
  }

  /** The networks and addresses that a container holds on this node. */
  getNetworks(containerId: string): AssignedTask['networks'] {
    return this.#entries.get(containerId)?.reconciler.held.flatMap(({ networks }) => networks) ?? []
  }

  /**
   * Creates a container, and records the requested swarm networks in its configuration. The container gets its
   * addresses only when it starts.
   * @returns undefined, without calling `create`, if the body names no swarm network.
   * @throws {SwarmError} Unavailable if no manager is reachable. On Podman, also the same errors as `start` and
   *   `buildPodmanBody`.
   */
  async create<T>(body: CreateBody, create: (body: CreateBody) => Promise<T>): Promise<T | undefined> {
    const endpoints = splitEndpoints(body, await this.#find(listNetworkRefs(body)))
    if (endpoints.requests.length === 0) return undefined
    if (!this.#isPodman) return create(buildDockerBody(body, endpoints))
    // Podman refuses a container whose networks or namespace do not exist.
    try {
      return await this.#run(noContainer, async (reconciler) => {
        const prepared: PreparedNetwork[] = []
        for (const { network } of endpoints.requests) {
          const result = await reconciler.prepare(network, [], [])
          if (result === undefined) return undefined
          prepared.push(result)
        }
        return create(buildPodmanBody(body, endpoints, prepared))
      })
    } finally {
      // The networks and the network namespace were set up only so that Podman would create the container. Release them
      // now. Starting the container sets up a new namespace with the same name.
      await this.#reconcile(noContainer, 'release')
    }
  }

  /**
   * Reserves an address in the swarm network `ref` for the duration of an image build (`docker build --network`).
   * @param build runs the build on the engine network with the given name.
   * @returns false, without calling `build`, on Podman or if `ref` is not a swarm network.
   * @throws {SwarmError} the same errors as `start`.
   */
  async build(ref: string, build: (network: string) => Promise<unknown>): Promise<boolean> {
    if (this.#isPodman) return false
    const identity = (await this.#find([ref])).get(ref)
    if (identity === undefined) return false
    const owner = `skep-build-${newId(this.#env)}`
    this.#builds.add(owner)
    try {
      const prepared = await this.#run(owner, (reconciler) => reconciler.prepare(identity.name, [], []))
      if (prepared === undefined) return false
      const temporary = buildNetwork(owner, prepared.attachment)
      if (temporary !== undefined) await this.#engine.createNetwork(temporary)
      await build(temporary?.Name ?? prepared.plan.NetworkMode ?? ref)
      return true
    } finally {
      this.#builds.delete(owner)
      this.#sweepAfter(0)
    }
  }

  /**
   * Reserves addresses for a stopped container, then calls `start` to start or restart it.
   * @returns undefined, without calling `start`, if the container is in no swarm network.
   * @throws {SwarmError} Unknown `Could not attach to network …`.
   */
  async start<T>(ref: string, start: () => Promise<T>): Promise<T | undefined> {
    const container = await this.#engine.findContainer(ref)
    if (container === undefined) return undefined
    const memberships = listMemberships(container, await this.#engine.listNetworks())
    if (memberships.length === 0) return undefined
    return this.#change(container.Id, async (reconciler) => {
      try {
        await reconciler.prepareStart().catch(async (error: unknown) => {
          // A container that has just exited may still hold the address, port or subnet. Free those and try again.
          if ((await this.releaseStopped(container.Id)) === 0) throw error
          await reconciler.prepareStart()
        })
      } catch (error) {
        // `docker run --rm` waits for the container's removal even if the start fails, so remove it here.
        if (container.HostConfig?.AutoRemove === true && !container.State.Running)
          await this.#engine.send('DELETE', `/containers/${container.Id}?v=1`)
        throw error
      }
      return start()
    })
  }

  /**
   * Connects a container to a swarm network. A stopped container gets its address when it starts.
   * @returns false if the container does not exist, or `networkRef` is not a swarm network.
   * @throws {SwarmError} AlreadyExists; Unimplemented on Podman; the errors of `start`.
   */
  async connect(ref: string, networkRef: string, settings: EndpointSettings): Promise<boolean> {
    const inspected = await this.#engine.findContainer(ref)
    if (inspected === undefined) return false
    if (getNamespaceRequest(inspected) !== undefined) throw cannotConnect()
    const identity = (await this.#find([networkRef])).get(networkRef)
    if (identity === undefined) return false
    const { name: network, id: networkId } = identity
    const request = { network, networkId, settings: chosenSettings(settings) }
    if (!activeStates.has(inspected.State.Status) && !this.#isPodman) {
      // For a stopped container, Docker replaces the endpoint in a swarm network, but keeps it in a local network. The
      // engine sees a local network here, so disconnect first.
      const memberships = listMemberships(inspected, await this.#engine.listNetworks())
      const { endpoint, mode } = memberships.find((membership) => membership.network === network) ?? {}
      if (endpoint !== undefined) await this.#engine.disconnectNetwork(endpoint.name, inspected.Id)
      await this.#engine.connectNetwork(
        network,
        inspected.Id,
        localEndpoint({ ...request, ...(mode && { mode }) }),
      )
      return true
    }
    return this.#change(inspected.Id, async (reconciler) => {
      const container = (await this.#engine.findContainer(inspected.Id)) ?? inspected
      const memberships = listMemberships(container, await this.#engine.listNetworks())
      if (memberships.some((membership) => membership.network === network))
        throw new SwarmError(
          'AlreadyExists',
          `${container.Name?.slice(1) ?? ref} is already attached to network ${network}`,
        )
      return reconciler.join(container, request)
    })
  }

  /**
   * Calls `act` to stop, remove, rename or disconnect a container, then reports the change to the managers.
   * @returns undefined, without calling `act`, if the container has no attachments.
   */
  async update<T>(ref: string, act: () => Promise<T>): Promise<T | undefined> {
    const container = this.#entries.size === 0 ? undefined : await this.#engine.findContainer(ref)
    if (container === undefined || !this.#entries.has(container.Id)) return undefined
    const result = await act()
    await this.#settle([container.Id])
    return result
  }

  /**
   * Releases the addresses and networks of stopped containers now, without waiting for engine events. Returns the
   * number of stopped containers.
   */
  async releaseStopped(exceptId?: string): Promise<number> {
    const ids = [...this.#entries.keys()].filter((id) => id !== exceptId)
    if (ids.length === 0) return 0
    const containers = await inTime(this.#env, settleMs, this.#engine.listContainers()).catch(
      (error: unknown) => {
        this.#logFailure(error)
      },
    )
    if (containers === undefined) return 0
    const active = new Set(containers.filter(({ State = '' }) => activeStates.has(State)).map(({ Id }) => Id))
    const stopped = ids.filter((id) => !active.has(id))
    await this.#settle(stopped)
    return stopped.length
  }

  /**
   * Reconciles all standalone containers with the network attachments that the managers have on record. Once this node
   * has had a standalone container in a swarm network, this repeats periodically. Never rejects.
   */
  async sweep(): Promise<void> {
    try {
      const attached = (await this.#host.managers.list()).map(getContainerId)
      const networks = await this.#engine.listNetworks()
      const members = (await this.#engine.listContainers()).filter((container) =>
        mayBeMember(container, networks),
      )
      const ids = new Set([...attached, ...members.map(({ Id }) => Id), ...this.#entries.keys()])
      if (this.#watching !== undefined || ids.size > 0) this.#sweepAfter(sweepMs)
      for (const id of ids) await this.#reconcile(id, 'keep')
      for (const { Id, State } of members) if (State === 'exited') await this.#revive(Id)
      for (const { Id, Labels } of networks) {
        const owner = Labels?.[buildLabel]
        if (owner !== undefined && !this.#builds.has(owner)) await this.#engine.removeNetwork(Id)
      }
    } catch (error) {
      this.#logFailure(error)
      this.#sweepAfter(retryMs)
    }
  }

  stop(): void {
    this.#stopping.abort(new Error('this node stops'))
    this.#cancelSweep()
    for (const { cancelTimer } of this.#entries.values()) cancelTimer?.()
  }

  /**
   * Called when the node leaves the swarm. Stops reconciling, and asks the managers to free the containers' addresses.
   * If that fails, `docker node rm` frees them later.
   */
  async leave(): Promise<void> {
    this.stop()
    if (this.#entries.size === 0) return
    const { managers } = this.#host
    const freed = managers
      .list()
      .then((attachments) => Promise.all(attachments.map(({ id }) => managers.detach(id))))
    await inTime(this.#env, settleMs, freed).catch((error: unknown) => {
      this.#env.log.warn(
        { err: error },
        'could not free the addresses of standalone containers; leaving anyway',
      )
    })
  }

  /** Looks up the `refs` that name swarm networks. The engine's own networks are skipped without asking a manager. */
  async #find(refs: readonly string[]): Promise<ReadonlyMap<string, NetworkIdentity>> {
    const networks = await this.#engine.listNetworks()
    const identities = new Map<string, NetworkIdentity>()
    for (const ref of refs) {
      const network = resolveSwarmNetwork(ref, networks)
      if (network === undefined) continue
      const identity = await this.#host.managers.find(network).catch(ignoring('NotFound'))
      if (identity !== undefined) identities.set(ref, identity)
    }
    return identities
  }

  /**
   * Starts a container whose automatic restart failed because its swarm network was missing or its address was taken.
   * Behaviour: moby daemon/daemon.go, RestartSwarmContainers.
   */
  async #revive(id: string): Promise<void> {
    const container = await this.#engine.findContainer(id)
    if (container === undefined || !isStranded(container)) return
    await this.start(id, () => this.#engine.startContainer(id)).catch((error: unknown) => {
      this.#env.log.warn({ container: id, err: error }, 'could not restart a container; retrying later')
    })
  }

  /** Runs `work`, then releases any addresses that it reserved but the container does not use. */
  async #change<T>(id: string, work: (reconciler: Reconciler) => Promise<T>): Promise<T> {
    try {
      return await this.#run(id, work)
    } finally {
      await inTime(this.#env, settleMs, this.#reconcile(id, 'keep'))
    }
  }

  async #settle(ids: readonly string[]): Promise<void> {
    await inTime(this.#env, settleMs, Promise.all(ids.map((id) => this.#reconcile(id, 'release'))))
  }

  /** Reconciles one container. Never rejects: after a failure, it schedules a sweep of all containers as the retry. */
  async #reconcile(id: string, stopped: 'keep' | 'release'): Promise<void> {
    if (this.#builds.has(id)) return
    try {
      const isActive = await this.#run(id, (reconciler) => reconciler.reconcile(stopped))
      const entry = this.#entries.get(id)
      if (entry === undefined || this.#host.signal.aborted) return
      entry.cancelTimer?.()
      if (!isActive) entry.cancelTimer = this.#env.after(lingerMs, () => void this.#reconcile(id, 'release'))
    } catch (error) {
      this.#logFailure(error)
      this.#sweepAfter(retryMs)
    }
  }

  /** Runs `work` after all earlier work for the same container. */
  async #run<T>(id: string, work: (reconciler: Reconciler) => Promise<T>): Promise<T> {
    this.#watching ??= this.#watch()
    const entry = this.#entries.get(id) ?? {
      reconciler: new Reconciler(this.#host, id),
      queue: new SerialQueue(),
    }
    this.#entries.set(id, entry)
    try {
      return await entry.queue.run(() => {
        this.#host.signal.throwIfAborted()
        return work(entry.reconciler)
      })
    } finally {
      if (entry.queue.isEmpty && entry.reconciler.held.length === 0) {
        entry.cancelTimer?.()
        this.#entries.delete(id)
      }
    }
  }

  /**
   * Watches engine events and reconciles the affected containers. Runs from the time that the first standalone
   * container uses a swarm network until the node stops.
   */
  async #watch(): Promise<void> {
    const { signal } = this.#host
    while (!signal.aborted) {
      try {
        const events = await this.#engine.events(eventFilters, signal)
        this.#sweepAfter(0)
        for await (const event of events) {
          const change = parseContainerEvent(event)
          if (change && (change.isStandaloneStart || this.#entries.has(change.containerId)))
            void this.#reconcile(change.containerId, 'keep')
        }
      } catch (error) {
        this.#logFailure(error)
      }
      // The sleep rejects only when `stop` is called, which also ends the loop.
      await sleep(this.#env, retryMs, signal).catch(() => undefined)
    }
  }

  #sweepAfter(delayMs: number): void {
    this.#cancelSweep()
    if (!this.#host.signal.aborted) this.#cancelSweep = this.#env.after(delayMs, () => void this.sweep())
  }

  #logFailure(error: unknown): void {
    this.#env.log.debug({ err: error }, 'could not update the networks of standalone containers; retrying')
  }
}
