export interface ShellWords {
  readonly words: readonly string[]
  /** The shell operator (`;`, `&`, `|`, `<` or `>`) at which parsing stopped. Absent if the whole command was parsed. */
  readonly operator?: string
}

const decodeEscape = (escape: string) => ({ '\\n': '\n', '\\t': '\t' })[escape] ?? escape.slice(1)

/**
 * Splits a command into words as Compose does: at unquoted, unescaped spaces, up to the first shell operator. Nothing
 * is expanded.
 * @throws {Error} for an unterminated quote.
 */
export function splitShellWords(command: string): ShellWords {
  const words: string[] = []
  let word: string | undefined
  // Matches one of: white space, 'single quotes', "double quotes", an escape, `command`, $(command), an unmatched quote
  // or backslash, an operator, or any other character.
  const pieces = command.matchAll(
    /\s+|'([^']*)'|"((?:[^"\\]|\\.)*)"|(\\.)|`[^`]*`|\$\([^)]*\)|(['"\\])|([;&|<>])|./gs,
  )
  for (const [piece, single, double, escaped, open, operator] of pieces) {
    if (open !== undefined) throw new Error(`quote without an end in ${JSON.stringify(command)}`)
    if (operator !== undefined) {
      // The file descriptor in `2>` belongs to the operator, so it is not a word.
      const isDescriptor = operator === '>' && /^\d/.test(word ?? '')
      return { words: word === undefined || isDescriptor ? words : [...words, word], operator }
    }
    if (/^\s/.test(piece)) {
      if (word !== undefined) words.push(word)
      word = undefined
      continue
    }
    word ??= ''
    if (single !== undefined) word += single
    else if (double !== undefined) word += double.replace(/\\./gs, decodeEscape)
    else if (escaped !== undefined) word += decodeEscape(escaped)
    else word += piece
  }
  return { words: word === undefined ? words : [...words, word] }
}
