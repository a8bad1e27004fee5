/** Parses JSON, or returns undefined if it is invalid. The parser's error would quote the text, which may be a secret. */
export function tryParseJson(text: string | Buffer): unknown {
  try {
    return JSON.parse(text.toString())
  } catch {
    return undefined
  }
}
