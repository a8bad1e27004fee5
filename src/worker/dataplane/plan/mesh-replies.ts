import { nodeAddress, nodeAddress6 } from '../addresses.js'
import { meshDevice, type MeshPeer } from './mesh-nodes.js'
import { remember } from './remember.js'
import type { DesiredEntries, DesiredRule } from './desired.js'

/**
 * How containers' answers find the node by which the client entered: the connection's mark names it, and a routing
 * table of the same number leads there.
 *
 * The kernel compares a packet with one rule after the other, which takes about 20 ns each. So the rules form a tree of
 * sixteen branches, which only marked packets enter. It stands behind the rules of all others, so that none is skipped.
 */
export const entryMark = (index: number): number => entryPrefix + index
const entryPrefix = 0x5b000000
const prefixMask = 0xff000000
/** As text of nftables: the condition that a mark names an entry node. */
export const isEntryMark = '& 0xff000000 == 0x5b000000'

/** Priority of the rule that leads marked packets to the tree: before `main`, after `local`. */
const entrance = 500
const beforeTree = 39_999
/** By the number of last bits in which the indexes of a group's nodes differ: priority of the first such group. */
const groups = new Map([
  [16, 40_000],
  [12, 40_100],
  [8, 41_000],
  [4, 42_000],
])
const afterTree = 50_000
/** Bits that one level of the tree decides. */
const levelBits = 4

/** For a node that has published containers. */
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
    // First, because the kernel ignores a jump to a rule that does not exist yet.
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
    // Packets that no other rule had a route for.
    { priority: beforeTree, ...marked, not: true, action: { goto: afterTree } },
    { priority: entrance, ...marked, action: { goto: groupPriority(0, 16) } },
  ]
}

const groupPriority = (index: number, bits: number) => (groups.get(bits) ?? 0) + Math.floor(index / 2 ** bits)
