import { badRequest } from '../model/errors.js'

/**
 * Estimates the cost ("weight") of parsing a JSON text, which depends more on its structure than on its length.
 * Managers weigh a node's message before they parse it, so that a hostile node cannot block their event loop.
 */

/** The limit for JSON nesting. Valid messages from nodes are fewer than ten levels deep. */
const maxDepth = 32
/**
 * The default limit for `jsonWeight`. It must fit the heaviest valid messages: a task status with the most ports weighs
 * 82,000, and the longest report 88,000.
 */
export const maxJsonWeight = 100_000
/** A new field name weighs more than a value, because V8 builds a hidden class for each new sequence of names. */
const nameWeight = 8

const quote = 0x22
const backslash = 0x5c

/**
 * Estimates how much work it is to parse `text`. The weight is roughly the number of values, escapes and control
 * characters, plus `nameWeight` for each new sequence of field names. For invalid JSON, it covers at least the part
 * that a parser would read before failing.
 * @returns `Infinity` as soon as the nesting is too deep or the weight exceeds `limit`.
 */
export function jsonWeight(text: string, limit = maxJsonWeight): number {
  const root: Names = { name: '', next: new Map() }
  /** A stack with one entry per open object or array: the trie node for the field names seen in it so far. */
  const open: Names[] = []
  let weight = 0
  let stringAt = 0
  let stringEnd = 0
  for (let at = 0; at < text.length; at++) {
    switch (text.charCodeAt(at)) {
      case quote:
        stringAt = at
        for (at++; at < text.length; at++) {
          const code = text.charCodeAt(at)
          if (code === quote) break
          if (code === backslash) at++
          if (code === backslash || mayBeUnprintable(code)) weight++
        }
        stringEnd = at
        break
      case 0x5b: // [
      case 0x7b: // {
        if (open.push(root) > maxDepth) return Infinity
        weight++
        break
      case 0x5d: // ]
      case 0x7d: // }
        if (open.pop() === undefined) return weight
        continue
      case 0x2c: // ,
        weight++
        break
      case 0x3a: {
        // A colon ends a field name.
        const names = open.pop()
        // A colon without a preceding string is invalid, so a parser would stop here.
        if (names === undefined || stringAt === stringEnd) return weight
        const name = text.slice(stringAt, stringEnd)
        stringAt = stringEnd
        // Try the cached child before the slower map lookup, because the objects in an array usually have the same
        // keys.
        let next = names.last?.name === name ? names.last : names.next.get(name)
        if (next === undefined) {
          names.next.set(name, (next = { name, next: new Map() }))
          weight += nameWeight
        }
        names.last = next
        open.push(next)
        break
      }
      default:
        continue
    }
    if (weight > limit) return Infinity
  }
  return weight
}

/** A node in a trie of field names. Each path from the root is one sequence of names that an object has had. */
interface Names {
  readonly name: string
  readonly next: Map<string, Names>
  /** The child node that was last looked up in `next`, cached to skip the map lookup. */
  last?: Names
}

/**
 * Matches the ranges that contain the unprintable characters that JSON allows unescaped. They add to the weight,
 * because `sanitize` removes each one separately.
 */
const mayBeUnprintable = (code: number) =>
  (code >= 0x7f && code <= 0x9f) ||
  code === 0x61c ||
  code === 0x200e ||
  code === 0x200f ||
  (code >= 0x2028 && code <= 0x2069)

/** @throws {SwarmError} InvalidArgument if `text` is nested too deeply, or its parsing cost exceeds `limit`. */
export function checkJsonWeight(text: string, limit = maxJsonWeight): void {
  if (jsonWeight(text, limit) > limit)
    throw badRequest('malformed message: it is too deep, or has too many values')
}
