/** Splits `key=value` at its first `=`. Without one, the value is empty. */
export function splitPair(text: string): [key: string, value: string] {
  const at = text.indexOf('=')
  return at < 0 ? [text, ''] : [text.slice(0, at), text.slice(at + 1)]
}

/** Parses `key=value` strings into a record. If a key is repeated, the last value wins. */
export function parsePairs(texts: readonly string[]): Record<string, string> {
  return Object.fromEntries(texts.map(splitPair))
}
