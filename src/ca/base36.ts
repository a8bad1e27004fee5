/** Formats big-endian bytes as a base-36 number (`0-9a-z`), padded with zeros to `length`. */
export function toBase36(bytes: Uint8Array, length: number): string {
  return BigInt(`0x${Buffer.from(bytes).toString('hex')}`)
    .toString(36)
    .padStart(length, '0')
}

/** Parses a base-36 number into `byteCount` big-endian bytes. Returns undefined if it is invalid or too large. */
export function fromBase36(digits: string, byteCount: number): Buffer | undefined {
  if (!/^[0-9a-z]+$/.test(digits)) return undefined
  let value = 0n
  for (const digit of digits) value = value * 36n + BigInt(parseInt(digit, 36))
  const hex = value.toString(16)
  return hex.length > byteCount * 2 ? undefined : Buffer.from(hex.padStart(byteCount * 2, '0'), 'hex')
}
