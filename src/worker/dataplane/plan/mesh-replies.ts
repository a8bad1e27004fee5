import { nodeAddress, nodeAddress6 } from '../addresses.js'
import { meshDevice, type MeshPeer } from './mesh-nodes.js'
import { remember } from './remember.js'
import type { DesiredEntries, DesiredRule } from './desired.js'

/**
 * Routes containers' replies back to the node at which the client entered. The connection mark identifies that node,
 * and the routing table with the same number leads to it.
 *
 * The kernel checks routing rules one by one, at about 20 ns each. So the rules form a 16-way tree that only marked
 * packets enter. The tree comes after all other programs' rules, so that jumping past it skips none of theirs.
 */
export const entryMark = (index: number): number => entryPrefix + index
const entryPrefix = 0x5b000000
const prefixMask = 0xff000000
/** The nftables condition that matches a mark that identifies an entry node. */
export const isEntryMark = '& 0xff000000 == 0x5b000000'

/** Priority of the routing rule that sends marked packets into the rule tree: after `local`, before `main`. */
const entrance = 500
const beforeTree = 39_999
/**
 * The first routing rule priority of each level in the rule tree. The key is the number of low bits of the node index
 * that are still to be matched at that level.
 */
const groups = new Map([
  [16, 40_000],
  [12, 40_100],
  [8, 41_000],
  [4, 42_000],
])
const afterTree = 50_000
/** Number of node index bits that one level of the rule tree resolves. */
const levelBits = 4

/** Returns the routes and rules that send replies to each entry node. Only nodes with published containers need them. */
export const replyRoutes = remember((peers: readonly MeshPeer[], ipv6: boolean): Partial<DesiredEntries> => {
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
    // The jump target comes first, because the kernel ignores a jump to a rule that does not exist yet.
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
    // Unmarked packets that no earlier rule has routed skip the tree.
    { priority: beforeTree, ...marked, not: true, action: { goto: afterTree } },
    { priority: entrance, ...marked, action: { goto: groupPriority(0, 16) } },
  ]
}

const groupPriority = (index: number, bits: number) => (groups.get(bits) ?? 0) + Math.floor(index / 2 ** bits)
