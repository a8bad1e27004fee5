const utf8 = new TextDecoder('utf-8', { fatal: true })

/**
 * Decodes a text file that a user has brought. The decoder drops a byte order mark.
 * @throws {Error} unless the file is UTF-8. The message shows nothing of the content, which may be secret.
 */
export function decodeText(bytes: Uint8Array, name: string): string {
  try {
    return utf8.decode(bytes)
  } catch (cause) {
    throw new Error(`${name} is not valid UTF-8: save it as UTF-8, not as Latin-1 or UTF-16`, { cause })
  }
}
