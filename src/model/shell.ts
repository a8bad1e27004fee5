/** A template tag that quotes each value for the shell. */
export function shell(parts: TemplateStringsArray, ...values: readonly string[]): string {
  const quote = (word: string) =>
    /^[\w@%+=:,./-]+$/.test(word) ? word : `'${word.replaceAll("'", "'\\''")}'`
  return String.raw(parts, ...values.map(quote))
}
