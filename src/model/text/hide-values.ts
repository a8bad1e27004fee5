import { memoize } from '../../env/memoize.js'
import { hidden } from '../access/visibility.js'
import { SwarmError } from '../errors.js'
import { distinctLength } from '../stacks/variables.js'

const isWordCharacter = (char: string | undefined) => char !== undefined && /[\p{L}\p{N}]/u.test(char)

/** Whether a flag of one letter ends at this position, as in `mysql -pVALUE`. */
const followsFlag = (text: string, at: number) =>
  /(^|[\s"'])-[a-z]$/i.test(text.slice(Math.max(0, at - 3), at))

/** Whether a text can hardly have this value by chance, as it can have `1` or `postgres`. */
export const isUnmistakable = (value: string): boolean =>
  value.length >= distinctLength && !/^[a-z]+$/.test(value)

/** Replaces these values in a text. A short one is replaced only if it is no part of a longer word. */
export function hideValues(text: string, values: readonly string[]): string {
  const ranges: (readonly [start: number, end: number])[] = []
  for (const value of listSpellings(values)) {
    for (let at = text.indexOf(value); at >= 0; at = text.indexOf(value, at + value.length)) {
      const end = at + value.length
      const continuesWord = isWordCharacter(text[at - 1]) && !followsFlag(text, at)
      const isInWord = continuesWord || isWordCharacter(text[end])
      if (value.length >= distinctLength || !isInWord) ranges.push([at, end])
    }
  }

  let result = ''
  let shownUntil = 0
  for (const [start, end] of ranges.sort((a, b) => a[0] - b[0])) {
    if (start >= shownUntil) result += text.slice(shownUntil, start) + hidden
    shownUntil = Math.max(shownUntil, end)
  }
  return result + text.slice(shownUntil)
}

/** The places where a message repeats its input: `invalid port "INPUT"`, `: INPUT is not a path` and `has no INPUT`. */
const repeatedInput = /"(?:[^"\\]|\\.)*"|(?<=: )\S+(?= is not )|(?<= has no )\S+$/g

/**
 * Hides stored values in an error's message, and returns the error. A value such as `1` or `web` is hidden only where the
 * message repeats its input. An error with remedies stays whole, because the user must be able to copy them.
 */
export function hideInError(error: unknown, values: readonly string[]): unknown {
  if (!(error instanceof Error)) return error
  if (error instanceof SwarmError && error.details.remedies?.length) return error
  const text = hideValues(error.message, values.filter(isUnmistakable))
  const message = text.replaceAll(repeatedInput, (input) => {
    // A parser may report only a part of a value, such as the text after a colon.
    const part = input.replaceAll('"', '')
    const isPart = part.length >= distinctLength && values.some((value) => value.includes(part))
    return hideValues(input, isPart ? [part] : values)
  })
  if (message !== error.message) error.message = message
  return error
}

/** Each word costs a search through every text. */
const maxWords = 1000

/** A value may be part of a label's JSON. A command may have split it into words, and dropped its quotes. */
const listSpellings = memoize((values: readonly string[]): ReadonlySet<string> => {
  const filled = values.filter((value) => value !== '')
  const inJson = filled.map((value) => JSON.stringify(value).slice(1, -1))
  const words = filled
    .filter((value) => /[\s"'\\]/.test(value))
    .flatMap((value) => value.replaceAll(/["'\\]/g, '').split(/\s+/))
    .filter(({ length }) => length > 3)
  return new Set([...filled, ...inJson, ...words.slice(0, maxWords)])
})
