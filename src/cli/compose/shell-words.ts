/** The words of a command. */
export interface ShellWords {
  readonly words: readonly string[]
  /** The `;`, `&`, `|`, `<` or `>` at which the words end. Absent if they are the whole command. */
  readonly operator?: string
}

/**
 * Splits a command as Compose does: at spaces that are neither quoted nor escaped, up to the first operator of a
 * shell. Nothing is expanded.
 * @throws {Error} for a quote without an end.
 */
export function shellWords(command: string): ShellWords {
  const words: string[] = []
  let word: string | undefined
  const pieces = command.matchAll(
    /\s+|'([^']*)'|"((?:[^"\\]|\\.)*)"|\\(.)|`[^`]*`|\$\([^)]*\)|(['"\\])|([;&|<>])|./gs,
  )
  for (const [piece, single, double, escaped, open, operator] of pieces) {
    if (open !== undefined) throw new Error(`quote without an end in ${JSON.stringify(command)}`)
    if (operator !== undefined) {
      // The number in `2>` belongs to the operator.
      const isDescriptor = operator === '>' && /^\d/.test(word ?? '')
      return { words: word === undefined || isDescriptor ? words : [...words, word], operator }
    }
    if (/^\s/.test(piece)) {
      if (word !== undefined) words.push(word)
      word = undefined
      continue
    }
    word = (word ?? '') + (single ?? double?.replace(/\\(.)/gs, '$1') ?? escaped ?? piece)
  }
  return { words: word === undefined ? words : [...words, word] }
}
