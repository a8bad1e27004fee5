const alphabet = /^[A-Za-z0-9+/]$/

/**
 * Returns the byte offset at which Go's base64 decoder would fail, or undefined if `text` is valid. Line breaks are
 * ignored. Behaviour: encoding/base64, StdEncoding.
 */
export function findBase64Fault(text: string): number | undefined {
  // Fast path: almost all input is canonical base64, and needs no check of each character.
  if (Buffer.from(text, 'base64').toString('base64') === text) return undefined
  let digits = 0
  for (let at = 0; at < text.length; at++) {
    const char = text.charAt(at)
    if (char === '\n' || char === '\r') continue
    if (char === '=') return paddingFault(text, at, digits % 4)
    if (!alphabet.test(char)) return at
    digits++
  }
  return digits % 4 === 0 ? undefined : text.length - (digits % 4)
}

/** Validates the padding. The first `=` is at index `at`, after `digits` characters of a four-character group. */
function paddingFault(text: string, at: number, digits: number): number | undefined {
  if (digits < 2) return at
  let next = at + 1
  const skipBreaks = () => {
    while (text[next] === '\n' || text[next] === '\r') next++
  }
  if (digits === 2) {
    skipBreaks()
    if (next === text.length) return text.length
    if (text[next] !== '=') return next - 1
    next++
  }
  skipBreaks()
  return next === text.length ? undefined : next
}
