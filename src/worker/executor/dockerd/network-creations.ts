import type { AssignedNetwork } from '../task-networks.js'
import { doOverlap } from './host-subnets.js'

type Network = AssignedNetwork['network']

/**
 * The networks that the engine is creating. Its list does not show them yet, and older engines would accept a second
 * network of the same name meanwhile.
 */
export class NetworkCreations {
  readonly #running = new Map<Promise<unknown>, readonly Network[]>()

  /** Keeps the networks until `creation` settles. */
  add(networks: readonly Network[], creation: Promise<unknown>): void {
    const forget = () => this.#running.delete(ended)
    const ended: Promise<unknown> = creation.then(forget, forget)
    this.#running.set(ended, networks)
  }

  /** The end of a creation that has the name or a subnet of one of these networks, if there is one. Never rejects. */
  rivalOf(networks: readonly Network[]): Promise<unknown> | undefined {
    for (const [ended, others] of this.#running)
      if (others.some((other) => networks.some((network) => collide(network, other)))) return ended
    return undefined
  }

  /** Resolves when all creations so far have ended, however they did. */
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
