/** The words of a command, or else its first shell operator, such as `;`, `&&`, `|` or `>`. */
export type ShellWords =
  | { readonly words: readonly string[]; readonly operator?: undefined }
  | { readonly words?: undefined; readonly operator: string }

const decodeEscape = (escape: string) => ({ '\\n': '\n', '\\t': '\t' })[escape] ?? escape.slice(1)

/**
 * Splits a command into words as Compose does: at unquoted, unescaped spaces. Nothing is expanded.
 * @throws {Error} for an unterminated quote. It does not show the command, which may hold a password.
 */
export function splitShellWords(command: string): ShellWords {
  const words: string[] = []
  let word: string | undefined
  // Matches one of: white space, 'single quotes', "double quotes", an escape, `command`, $(command), an unmatched quote,
  // backslash or `$(`, an operator, or other characters.
  const pieces = command.matchAll(
    /\s+|'([^']*)'|"([^"\\]*(?:\\.[^"\\]*)*)"|(\\.)|`[^`]*`|\$\([^)]*\)|(['"\\]|\$\()|([;&|<>]{1,2})|[\w/.-]+|./gs,
  )
  for (const [piece, single, double, escaped, open, operator] of pieces) {
    if (open !== undefined) throw new Error(`${open === '$(' ? open : 'quote'} without an end`)
    if (operator !== undefined) return { operator }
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
