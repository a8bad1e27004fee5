import type { Node } from '../objects.js'

/** Returns the names of the container runtimes that a node's engine has. */
export function listRuntimes({ description }: Node): readonly string[] {
  const runtimes = description?.Engine?.Plugins?.filter(({ Type }) => Type === 'Runtime') ?? []
  return runtimes.map(({ Name = '' }) => Name)
}

/** @param name undefined for the engine's default. */
export function hasRuntime(node: Node, name: string | undefined): boolean {
  const runtimes = listRuntimes(node)
  // A simulated engine lists no runtimes, and accepts any. Skep 0.1.0 lists none either, but is too old for the label.
  return name === undefined || runtimes.length === 0 || runtimes.includes(name)
}
