import { nodeAddress, nodeAddress6 } from '../addresses.js'
import { meshDevice, type MeshPeer } from './mesh-nodes.js'
import { memoize } from '../../../env/memoize.js'
import type { DesiredEntries, DesiredRule } from './desired.js'

/**
 * Policy routing for the replies of the routing mesh. A container sees its client's real address, but its replies must
 * return through the node that the client connected to, because only that node can undo its DNAT.
 */

/**
 * Returns the connection mark for traffic that entered the routing mesh at the node with this index. The mark is also
 * the number of a routing table that leads back to that node.
 *
 * The kernel checks `ip rule` entries one by one, at about 20 ns each. To avoid checking one rule per node, the rules
 * form a 16-way tree of `goto` jumps. Unmarked packets jump over the tree.
 */
export const entryMark = (index: number): number => entryPrefix + index
const entryPrefix = 0x5b000000
const prefixMask = 0xff000000
/** An nftables expression that matches every `entryMark`, that is, any connection forwarded by another node. */
export const isEntryMark = '& 0xff000000 == 0x5b000000'

/** Priority of the `ip rule` that sends marked replies to the per-node rules: after `local`, before `main`. */
const entryPriority = 500
const beforeTree = 39_999
/**
 * The first `ip rule` priority of each level in the rule tree (see `entryMark`). Each level matches 4 more bits of the
 * 16-bit node index. The key is the number of bits left to match, so 16 is the root.
 */
const levelPriorities = new Map([
  [16, 40_000],
  [12, 40_100],
  [8, 41_000],
  [4, 42_000],
])
const afterTree = 50_000
/** Number of node index bits that one level of the rule tree resolves. */
const levelBits = 4

/**
 * Returns the routes and rules that send replies back through the node that the client connected to. Only nodes that
 * run containers with published ports need them.
 */
export const replyRoutes = memoize((peers: readonly MeshPeer[], ipv6: boolean): Partial<DesiredEntries> => {
  const families = ipv6 ? ([4, 6] as const) : ([4] as const)
  const indexes = peers.map(({ index }) => index)
  const rules = ruleTree(indexes)
  return {
    routes: families.flatMap((family) =>
      indexes.map((index) => ({
        destination: 'default',
        family,
        device: meshDevice,
        via: family === 4 ? nodeAddress(index) : nodeAddress6(index),
        table: entryMark(index),
      })),
    ),
    rules: families.flatMap((family) => rules.map((rule) => ({ ...rule, family }))),
  }
})

type Rule = Omit<DesiredRule, 'family'>

function ruleTree(indexes: readonly number[]): readonly Rule[] {
  const marked = { mark: entryPrefix, mask: prefixMask }
  return [
    // This no-op rule is the target of a `goto` below. Add it first, because the kernel ignores a `goto` whose target
    // does not exist yet.
    { priority: afterTree, mark: 0, mask: 0, action: 'nop' },
    ...indexes.map((index) => ({
      priority: groupPriority(index, levelBits),
      mark: entryMark(index),
      mask: 0xffffffff,
      action: { table: entryMark(index) },
    })),
    ...[4, 8, 12].flatMap((bits) =>
      [...new Set(indexes.map((index) => Math.floor(index / 2 ** bits) * 2 ** bits))].map((first) => ({
        priority: groupPriority(first, bits + levelBits),
        mark: entryMark(first),
        mask: 2 ** 32 - 2 ** bits,
        action: { goto: groupPriority(first, bits) },
      })),
    ),
    // Unmarked packets that get this far jump over the tree of per-node rules.
    { priority: beforeTree, ...marked, not: true, action: { goto: afterTree } },
    { priority: entryPriority, ...marked, action: { goto: groupPriority(0, 16) } },
  ]
}

const groupPriority = (index: number, bits: number) =>
  (levelPriorities.get(bits) ?? 0) + Math.floor(index / 2 ** bits)
