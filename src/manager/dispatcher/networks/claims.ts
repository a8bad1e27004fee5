import { deleteFrom, getOrInsert } from '../../../env/maps.js'
import { getCluster } from '../../../model/cluster/cluster-of.js'
import type { DataPathNode } from '../../../model/networks/data-path.js'
import { getEncryptionPhase } from '../../../model/networks/encryption.js'
import type { Node } from '../../../model/objects.js'
import type { View } from '../../../store/store.js'
import { getObservedAddress } from './rows.js'

/** A conflict in which a node claims an address or key that another node owns. */
export interface ClaimConflict {
  readonly nodeId: string
  readonly ownerId: string
  /** The disputed address or public key. */
  readonly claim: string
}

/**
 * Resolves conflicts between nodes that report the same data path address (where overlay traffic is sent) or WireGuard
 * key. Without this, a node could cut off another by reporting that node's address. Normally the node that reported it
 * first wins, unless it is down.
 */
export class Claims {
  readonly #view: View
  /** Node IDs, by the address or key that they claim. */
  readonly #claimants = new Map<string, Set<string>>()
  /** The claimed address and key, by node ID. */
  readonly #claims = new Map<string, readonly string[]>()

  constructor(view: View) {
    this.#view = view
  }

  /**
   * Replaces the address and key that a node claims.
   * @param row the node's reported address and key; undefined if it is not on the data path.
   * @returns the other nodes that claim any of its old or new values.
   */
  set(nodeId: string, row: DataPathNode | undefined): ReadonlySet<string> {
    const before = this.#claims.get(nodeId) ?? []
    // Simulated nodes claim nothing, because they share their host's address and receive no traffic.
    let after = row === undefined || row.simulated === true ? [] : listClaims(row)
    // While all traffic uses WireGuard, the key alone identifies a node, so several nodes may share an address behind NAT.
    const phase = getEncryptionPhase(getCluster(this.#view))
    if (phase === 'on' || phase === 'preparing-off') after = after.filter((claim) => claim !== row?.addr)
    for (const claim of before) deleteFrom(this.#claimants, claim, nodeId)
    this.#claims.set(nodeId, after)
    if (after.length === 0) this.#claims.delete(nodeId)
    const others = new Set([...before, ...after].flatMap((claim) => [...(this.#claimants.get(claim) ?? [])]))
    for (const claim of after) getOrInsert(this.#claimants, claim, () => new Set()).add(nodeId)
    return others
  }

  /** Returns the node's first claim that another node owns, if any. */
  findConflict(nodeId: string): ClaimConflict | undefined {
    for (const claim of this.#claims.get(nodeId) ?? []) {
      const owner = this.#getOwner(claim)
      if (owner !== undefined && owner !== nodeId) return { nodeId, ownerId: owner, claim }
    }
    return undefined
  }

  #getOwner(claim: string): string | undefined {
    let owner: Node | undefined
    for (const id of this.#claimants.get(claim) ?? []) {
      const node = this.#view.nodes.get(id)
      if (node === undefined) continue
      if (owner === undefined || precedes(node, owner, claim)) owner = node
    }
    return owner?.id
  }
}

/** Returns the values that must be unique to a node: its address and public key. */
export function listClaims({ addr, publicKey }: Pick<DataPathNode, 'addr' | 'publicKey'>): readonly string[] {
  return publicKey === undefined ? [addr] : [addr, publicKey]
}

/** Whether node `a` wins over node `b` when both claim the same address or public key. */
function precedes(a: Node, b: Node, claim: string): boolean {
  // The criteria in order of importance. The lower value wins.
  const ranks = [
    // A node that is down loses to any other, so that a reinstalled host can rejoin as a new node with its old address.
    (node: Node) => (node.status.state === 'down' ? 1 : 0),
    // Prefer the node that really connects to the managers from this address.
    (node: Node) => (getObservedAddress(node) === claim ? 0 : 1),
    // Prefer the earlier claim.
    (node: Node) => node.claimedSince?.[claim] ?? 0,
  ]
  for (const rank of ranks) if (rank(a) !== rank(b)) return rank(a) < rank(b)
  return a.id < b.id
}
