/** Tracks which tasks use which networks, to detect when a network loses its last task. */
export class NetworkUsers {
  readonly #networksOf = new Map<string, readonly string[]>()
  readonly #counts = new Map<string, number>()

  isUsed(network: string): boolean {
    return this.#counts.has(network)
  }

  /** Records which networks a task uses, replacing any earlier list. */
  set(taskId: string, networks: readonly string[]): void {
    this.delete(taskId)
    this.#networksOf.set(taskId, networks)
    for (const network of networks) this.#counts.set(network, (this.#counts.get(network) ?? 0) + 1)
  }

  /** Forgets a task. Returns true if one of its networks is now unused. */
  delete(taskId: string): boolean {
    const networks = this.#networksOf.get(taskId) ?? []
    this.#networksOf.delete(taskId)
    for (const network of networks) {
      const others = (this.#counts.get(network) ?? 0) - 1
      if (others > 0) this.#counts.set(network, others)
      else this.#counts.delete(network)
    }
    return networks.some((network) => !this.isUsed(network))
  }

  clear(): void {
    this.#networksOf.clear()
    this.#counts.clear()
  }
}
