import type { Env } from '../../env/env.js'
import { Namespace, type Applied } from './apply/namespace.js'
import type { Kernel } from './apply/kernel.js'
import { firstError } from './apply/command-runner.js'
import type { StaleConnections } from './apply/stale-connections.js'
import { listOurNamespaces } from './apply/vxlan-owner.js'
import { getNamespaceName, type Drift } from './interface.js'
import { Coalescer } from './coalescer.js'
import type { DesiredNamespace } from './plan/desired.js'

/**
 * The data path is configured in parts, one per network namespace. This is the ID of the part for the host's own
 * namespace. Each network's part, also the gateway network's, uses the network's ID.
 */
export const hostPart = 'host'

interface Part {
  readonly namespace: Namespace
  /** Serializes all changes to the namespace. */
  readonly work: Coalescer<readonly Drift[]>
}

/** Returns the desired state of the network namespace with this ID, or undefined if it should not exist. */
export type PartPlan = (id: string) => Promise<DesiredNamespace | undefined>

/** Receives a callback for each change to one of Skep's network namespaces. Its methods must not throw. */
export interface PartObserver {
  /** Called before and after each change to a network namespace. The namespace may not exist yet on the first call. */
  observe(id: string, desired: DesiredNamespace, applied: Applied): void
  /** Called just before a network namespace is removed. */
  forget(id: string): void
}

/**
 * Keeps Skep's network namespaces in their desired state. Each namespace is called a part.
 * Different namespaces are updated concurrently, but each runs only one update at a time. Requests that arrive during
 * an update are merged into the next one.
 */
export class Parts {
  readonly #env: Env
  readonly #kernel: Kernel
  readonly #plan: PartPlan
  readonly #observer: PartObserver
  readonly #parts = new Map<string, Part>()
  /**
   * IDs of the namespaces that another process may have changed. Their next update reads the actual state from the
   * kernel instead of trusting the cached state.
   */
  readonly #doubted = new Set<string>()
  /** IDs of the parts (network namespaces) that have been removed. */
  readonly #removed = new Set<string>()
  /** The error of each network namespace whose last update failed, by network ID or `hostPart`. */
  readonly #failures = new Map<string, string>()
  #repaired = 0
  #isClosed = false

  constructor(env: Env, kernel: Kernel, plan: PartPlan, observer: PartObserver) {
    this.#observer = observer
    this.#env = env
    this.#kernel = kernel
    this.#plan = plan
  }

  /** How many deviations from the desired network state have been repaired so far. */
  get repaired(): number {
    return this.#repaired
  }

  /** A one-line error for each network namespace whose last update failed, by network ID or `hostPart`. */
  get failures(): ReadonlyMap<string, string> {
    return this.#failures
  }

  /** The optional settings that the kernel refused, such as a peer or IPv6. The rest of each namespace works. */
  get refused(): readonly Drift[] {
    return [...this.#parts].flatMap(([networkId, { namespace }]) =>
      namespace.refused.map((what) => ({ networkId, what })),
    )
  }

  /** Applies the desired state of the given network namespaces. Tries all of them, then throws the first error. */
  async apply(ids: readonly string[]): Promise<readonly Drift[]> {
    const done = await Promise.allSettled([...new Set(ids)].map((id) => this.#part(id).work.run()))
    for (const id of this.#removed) {
      if (this.#parts.get(id)?.work.isIdle !== true) continue
      this.#parts.delete(id)
      this.#removed.delete(id)
    }
    return done.flatMap((result) => {
      if (result.status === 'rejected') throw result.reason
      return result.value
    })
  }

  /**
   * Rereads the given network namespaces from the kernel, and restores their desired state.
   * @returns the changes that other processes had made.
   */
  repair(ids: readonly string[]): Promise<readonly Drift[]> {
    for (const id of ids) this.#doubted.add(id)
    return this.apply(ids)
  }

  /** Returns how the given network namespaces differ from their desired state. */
  async differences(ids: readonly string[]): Promise<readonly Drift[]> {
    const found = await Promise.all(
      ids.map((id) => {
        const { namespace, work } = this.#part(id)
        return work.alone(async () => {
          const desired = await this.#plan(id)
          if (desired === undefined) return []
          const differences = await namespace.differences(desired)
          return differences.map((what) => ({ networkId: id, what }))
        })
      }),
    )
    return found.flat()
  }

  /** Runs `work` between updates of a network namespace. Resolves to undefined if the namespace does not exist. */
  async between<T>(id: string, work: (namespace: Namespace) => T | Promise<T>): Promise<T | undefined> {
    const part = this.#parts.get(id)
    return part?.work.alone(async () => work(part.namespace))
  }

  /** Logs and counts deviations from a namespace's desired state after they have been repaired. */
  noteRepairs(id: string, differences: readonly string[]): readonly Drift[] {
    const drifts = differences.map((what) => ({ networkId: id, what }))
    this.#repaired += drifts.length
    for (const drift of drifts) this.#env.log.warn(drift, 'dataplane: repaired the network')
    return drifts
  }

  /**
   * Deletes a container's interface by calling `remove` while no update of the namespace is running. By the time
   * `remove` returns, the interface must be gone from the desired state too.
   */
  deleteDevice(id: string, device: string, remove: () => Promise<void>): Promise<void> {
    const part = this.#parts.get(id)
    if (part === undefined) return remove()
    return part.work.alone(async () => {
      await remove()
      part.namespace.dropDevice(device)
    })
  }

  /** Notes that a network interface has just been created, in case the cached kernel state lists it as missing. */
  expect(id: string, device: string): void {
    this.#part(id).namespace.expect(device)
  }

  staleConnections(id: string): StaleConnections {
    return this.#part(id).namespace.stale
  }

  /** Whether a device in the namespace's desired state is missing from the kernel. */
  lacks(id: string, device: string): boolean {
    return this.#parts.get(id)?.namespace.lacks(device) === true
  }

  /** Waits for the changes in progress, and leaves the kernel's state as it is. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(
      [...this.#parts.values()].map(({ namespace, work }) => work.alone(() => namespace.close())),
    )
  }

  /** Removes the network namespaces that a previous skepd process left behind and that are no longer in use. */
  async removeOthers(): Promise<void> {
    const known = this.#names()
    for (const name of listOurNamespaces()) {
      if (!known.has(name)) await new Namespace(name, this.#kernel, this.#env.log).remove()
    }
  }

  #names(): ReadonlySet<string> {
    return new Set([...this.#parts.keys()].map(getNamespaceName))
  }

  #part(id: string): Part {
    const known = this.#parts.get(id)
    if (known !== undefined) return known
    const name = id === hostPart ? undefined : getNamespaceName(id)
    const namespace = new Namespace(name, this.#kernel, this.#env.log, () => this.#names())
    const part = { namespace, work: new Coalescer(() => this.#work(id, namespace)) }
    this.#parts.set(id, part)
    return part
  }

  async #work(id: string, namespace: Namespace): Promise<readonly Drift[]> {
    try {
      const drifts = await this.#change(id, namespace)
      this.#failures.delete(id)
      return drifts
    } catch (error) {
      this.#failures.set(id, firstError(error))
      throw error
    }
  }

  async #change(id: string, namespace: Namespace): Promise<readonly Drift[]> {
    if (this.#isClosed) return []
    const desired = await this.#plan(id)
    if (desired === undefined) {
      this.#observer.forget(id)
      await namespace.remove()
      this.#removed.add(id)
      return []
    }
    this.#removed.delete(id)
    this.#observer.observe(id, desired, namespace.applied)
    try {
      if (this.#doubted.delete(id)) return this.noteRepairs(id, await namespace.repair(desired))
      await namespace.apply(desired)
      return []
    } finally {
      this.#observer.observe(id, desired, namespace.applied)
    }
  }
}
