/** The flags, width and precision of a Go format verb, such as `-8.2` in `%-8.2f`. */
export interface Flags {
  minus?: boolean
  plus?: boolean
  sharp?: boolean
  space?: boolean
  zero?: boolean
  width?: number
  precision?: number
  /** Set for `%+v`, which prints structs with their field names. */
  named?: boolean
  /** Set for `%#v`, which prints values in Go syntax. */
  asSource?: boolean
}

/** Pads `text` to the width in the flags. */
export function pad(text: string, { width = 0, minus = false, zero = false }: Flags): string {
  const missing = Math.max(0, width - Array.from(text).length)
  return minus ? text + ' '.repeat(missing) : (zero ? '0' : ' ').repeat(missing) + text
}
