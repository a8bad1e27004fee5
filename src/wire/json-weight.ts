import { SwarmError } from '../model/errors.js'

/** What JSON costs depends on its structure more than on its length. This finds the cost without parsing. */

/** Messages of nodes have fewer than ten levels. */
const maxDepth = 32
/** A status with the most ports that it may have weighs 82,000, and the longest texts of a report 88,000. */
export const maxJsonWeight = 100_000
/** The parser builds a new class for each new set of member names, which takes much longer than a value. */
const nameWeight = 8

const quote = 0x22
const backslash = 0x5c

/**
 * About the number of values, escapes and control characters in `text`, plus `nameWeight` for each new way to reach a member name. Text that is not JSON
 * weighs at least as much as the part that a parser would read.
 * @returns `Infinity` as soon as the text is too deep, or heavier than `limit`.
 */
export function jsonWeight(text: string, limit = maxJsonWeight): number {
  const root: Names = { name: '', next: new Map() }
  /** For each open object, the names so far, as a place in the tree of all sequences of names. */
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
        // :
        const names = open.pop()
        // No new string before a colon: a parser stops here.
        if (names === undefined || stringAt === stringEnd) return weight
        const name = text.slice(stringAt, stringEnd)
        stringAt = stringEnd
        // Items of a list usually have the same names, and comparing is faster than a look-up.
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

interface Names {
  readonly name: string
  readonly next: Map<string, Names>
  /** The one of `next` that came last. */
  last?: Names
}

/** Covers the unprintable characters that JSON allows without an escape. `plain` removes each one separately. */
const mayBeUnprintable = (code: number) =>
  (code >= 0x7f && code <= 0x9f) || (code >= 0x2028 && code <= 0x2069)

/** @throws {SwarmError} InvalidArgument if `text` is too deep, or heavier than `limit`. */
export function checkJsonWeight(text: string, limit = maxJsonWeight): void {
  if (jsonWeight(text, limit) > limit)
    throw new SwarmError('InvalidArgument', 'malformed message: it is too deep, or has too many values')
}
