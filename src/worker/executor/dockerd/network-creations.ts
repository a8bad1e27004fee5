import type { AssignedNetwork } from '../task-networks.js'
import { doOverlap } from './host-subnets.js'

type Network = AssignedNetwork['network']

/**
 * Tracks the networks that the engine is still creating. The engine does not list them yet, and an older engine would
 * meanwhile accept a second network with the same name.
 */
export class NetworkCreations {
  readonly #running = new Map<Promise<unknown>, readonly Network[]>()

  /** Tracks the networks until `creation` settles. */
  add(networks: readonly Network[], creation: Promise<unknown>): void {
    const forget = () => this.#running.delete(ended)
    const ended: Promise<unknown> = creation.then(forget, forget)
    this.#running.set(ended, networks)
  }

  /**
   * If the engine is still creating a network whose name or subnet conflicts with one of `networks`, returns a promise
   * that resolves when that creation has succeeded or failed.
   */
  conflictWith(networks: readonly Network[]): Promise<unknown> | undefined {
    for (const [ended, others] of this.#running)
      if (others.some((other) => networks.some((network) => collide(network, other)))) return ended
    return undefined
  }

  /** Resolves when all current creations have succeeded or failed. */
  async idle(): Promise<void> {
    await Promise.all(this.#running.keys())
  }
}

function collide(a: Network, b: Network): boolean {
  const subnetsOf = ({ ipam }: Network) => (ipam?.configs ?? []).map(({ subnet }) => subnet)
  return (
    a.spec.Name === b.spec.Name ||
    subnetsOf(a).some((own) => subnetsOf(b).some((other) => doOverlap(own, other)))
  )
}
