import type { DataPathNode } from '../../../model/data-path.js'
import type { Node } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { seenAddress } from './rows.js'

/** A node that says that something of another node is its own. */
export interface Dispute {
  readonly nodeId: string
  readonly ownerId: string
  /** An address, or a public key. */
  readonly claim: string
}

/**
 * Whose are the addresses and keys on the data path? Nodes say that themselves, and a node that takes another one's
 * would cut it off. So each belongs to one node: the first that named it, as long as that node is there.
 */
export class Claims {
  readonly #view: View
  /** Nodes by what they say is theirs. */
  readonly #claimants = new Map<string, Set<string>>()
  readonly #claims = new Map<string, readonly string[]>()

  constructor(view: View) {
    this.#view = view
  }

  /**
   * @param row what the node says of itself; undefined for one without a part in the data path.
   * @returns the other nodes that claim the same, now or before.
   */
  set(nodeId: string, row: DataPathNode | undefined): ReadonlySet<string> {
    const before = this.#claims.get(nodeId) ?? []
    // Simulated nodes share their host's address, and nobody sends them anything.
    const now = row === undefined || row.simulated === true ? [] : claimsOf(row)
    for (const claim of before) {
      const claimants = this.#claimants.get(claim)
      claimants?.delete(nodeId)
      if (claimants?.size === 0) this.#claimants.delete(claim)
    }
    this.#claims.set(nodeId, now)
    if (now.length === 0) this.#claims.delete(nodeId)
    const others = new Set([...before, ...now].flatMap((claim) => [...(this.#claimants.get(claim) ?? [])]))
    for (const claim of now) {
      const claimants = this.#claimants.get(claim)
      if (claimants === undefined) this.#claimants.set(claim, new Set([nodeId]))
      else claimants.add(nodeId)
    }
    return others
  }

  /** What the node claims and another one owns, if there is anything. */
  disputeOf(nodeId: string): Dispute | undefined {
    for (const claim of this.#claims.get(nodeId) ?? []) {
      const owner = this.#ownerOf(claim)
      if (owner !== undefined && owner !== nodeId) return { nodeId, ownerId: owner, claim }
    }
    return undefined
  }

  #ownerOf(claim: string): string | undefined {
    const nodes = [...(this.#claimants.get(claim) ?? [])].flatMap((id) => this.#view.nodes.get(id) ?? [])
    return nodes.reduce<Node | undefined>(
      (owner, node) => (owner === undefined || precedes(node, owner, claim) ? node : owner),
      undefined,
    )?.id
  }
}

/** What no two nodes can have. */
export function claimsOf({
  addr,
  publicKeys = [],
}: Pick<DataPathNode, 'addr' | 'publicKeys'>): readonly string[] {
  return [addr, ...publicKeys]
}

/** Whether the claim is rather `a`'s than `b`'s. */
function precedes(a: Node, b: Node, claim: string): boolean {
  const ranks = [
    // A host that was set up again joins as another node, at the address of the one that is gone.
    (node: Node) => (node.status.state === 'down' ? 1 : 0),
    (node: Node) => (seenAddress(node) === claim ? 0 : 1),
    (node: Node) => node.claimedSince?.[claim] ?? 0,
  ]
  for (const rank of ranks) if (rank(a) !== rank(b)) return rank(a) < rank(b)
  return a.id < b.id
}
