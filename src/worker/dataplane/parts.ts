import type { Env } from '../../env/env.js'
import { Namespace, type Applied } from './apply/namespace.js'
import { firstError, type Programs } from './apply/programs.js'
import { ourNamespaces } from './apply/vxlan-owner.js'
import { namespaceOf, type Drift } from './interface.js'
import type { LocalEndpoint } from './local-endpoint.js'
import { Coalescer } from './coalescer.js'
import type { DesiredNamespace } from './plan/desired.js'

/** ID of the part that all networks share: the host's own namespace. Others have their network's ID. */
export const hostPart = 'host'

interface Part {
  readonly namespace: Namespace
  /** The only one that changes the namespace. */
  readonly work: Coalescer<readonly Drift[]>
}

/** Gives what a part should hold now; undefined: it should not exist. */
export type PartPlan = (id: string) => Promise<DesiredNamespace | undefined>

/** Follows the work on parts. Its methods do not throw. */
export interface PartObserver {
  /** Is called before and after each change of a part. Before the first one, its namespace may not exist. */
  observe(id: string, desired: DesiredNamespace, applied: Applied): void
  /** The part is about to be removed. */
  forget(id: string): void
}

/**
 * The network namespaces that Skep changes. They change side by side, each one in one piece of work at a time; changes
 * that come meanwhile become one.
 */
export class Parts {
  readonly #env: Env
  readonly #programs: Programs
  readonly #plan: PartPlan
  readonly #observer: PartObserver
  readonly #parts = new Map<string, Part>()
  /** Parts whose next work begins by reading the kernel. */
  readonly #doubted = new Set<string>()
  /** Parts whose namespace was removed. */
  readonly #removed = new Set<string>()
  /** Why the last work on a part failed. */
  readonly #failures = new Map<string, string>()
  #repaired = 0
  #isClosed = false

  constructor(env: Env, programs: Programs, plan: PartPlan, observer: PartObserver) {
    this.#observer = observer
    this.#env = env
    this.#programs = programs
    this.#plan = plan
  }

  /** Number of differences that `repair` has found so far. */
  get repaired(): number {
    return this.#repaired
  }

  /** Parts whose plan the host refused the last time, each with the reason in one line. */
  get failures(): ReadonlyMap<string, string> {
    return this.#failures
  }

  /** Ways to other nodes that the kernel refused. Their parts work without them. */
  get refused(): readonly Drift[] {
    return [...this.#parts].flatMap(([networkId, { namespace }]) =>
      namespace.refused.map((what) => ({ networkId, what })),
    )
  }

  /** Brings parts to their plans. All are tried; the first error is thrown. */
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

  /** Like `apply`, but compares with the kernel first. @returns what somebody else had changed. */
  repair(ids: readonly string[]): Promise<readonly Drift[]> {
    for (const id of ids) this.#doubted.add(id)
    return this.apply(ids)
  }

  /** What differs from the plans now. */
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

  /** Runs `work` between two changes of a part. @returns undefined if the part is gone. */
  async between<T>(id: string, work: (namespace: Namespace) => T | Promise<T>): Promise<T | undefined> {
    const part = this.#parts.get(id)
    return part?.work.alone(async () => work(part.namespace))
  }

  /** Counts and logs differences that were repaired. */
  noteRepairs(id: string, differences: readonly string[]): readonly Drift[] {
    const drifts = differences.map((what) => ({ networkId: id, what }))
    this.#repaired += drifts.length
    for (const drift of drifts) this.#env.log.warn(drift, 'dataplane: repaired the network')
    return drifts
  }

  /** Deletes a container's interface between two changes of a part. Later plans must not name it. */
  deleteDevice(id: string, { device, addresses }: LocalEndpoint, remove: () => Promise<void>): Promise<void> {
    const part = this.#parts.get(id)
    if (part === undefined) return remove()
    return part.work.alone(async () => {
      await remove()
      part.namespace.dropDevice(device, addresses)
    })
  }

  /** A device was made since the kernel was read. */
  expect(id: string, device: string): void {
    this.#part(id).namespace.expect(device)
  }

  /** Whether a device that the plan names does not exist. */
  lacks(id: string, device: string): boolean {
    return this.#part(id).namespace.lacks(device)
  }

  /** Waits for the work that has begun, and leaves the kernel as it is. */
  async close(): Promise<void> {
    this.#isClosed = true
    await Promise.all(
      [...this.#parts.values()].map(({ namespace, work }) => work.alone(() => namespace.close())),
    )
  }

  /** Removes namespaces of ours that no part stands for: an earlier skepd left them. */
  async removeOthers(): Promise<void> {
    const known = this.#names()
    for (const name of await ourNamespaces()) {
      if (!known.has(name)) await new Namespace(name, this.#programs, this.#env.log).remove()
    }
  }

  #names(): ReadonlySet<string> {
    return new Set([...this.#parts.keys()].map(namespaceOf))
  }

  #part(id: string): Part {
    const known = this.#parts.get(id)
    if (known !== undefined) return known
    const name = id === hostPart ? undefined : namespaceOf(id)
    const namespace = new Namespace(name, this.#programs, this.#env.log, () => this.#names())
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
      return await this.#bringTo(desired, id, namespace)
    } finally {
      this.#observer.observe(id, desired, namespace.applied)
    }
  }

  async #bringTo(desired: DesiredNamespace, id: string, namespace: Namespace): Promise<readonly Drift[]> {
    if (!this.#doubted.delete(id)) {
      await namespace.apply(desired)
      return []
    }
    return this.noteRepairs(id, await namespace.repair(desired))
  }
}
