const maxInt64 = 2n ** 63n - 1n
const minInt64 = -(2n ** 63n)
const maxUint64 = 2n ** 64n - 1n

/**
 * Like `JSON.stringify`, but writes large integers so that Go clients can parse them. JavaScript stores 2^63 - 1 as
 * 2^63 and prints it as `9223372036854776000`, which overflows an int64. This function prints integers above 2^53 with
 * their exact digits, and maps 2^63 and 2^64 back to the int64 and uint64 limits.
 */
export function stringifyExact(value: unknown): string {
  const text = JSON.stringify(value)
  // Use the slow serializer only if the JSON may contain a huge integer (17 or more digits, or an exponent).
  return /\d{17}|\de\+\d/.test(text) ? write(value) : text
}

function write(value: unknown): string {
  if (typeof value === 'number' && Number.isInteger(value) && !Number.isSafeInteger(value)) {
    return wholeNumber(value)
  }
  if (typeof value !== 'object' || value === null) return JSON.stringify(value) ?? 'null'
  if (Array.isArray(value)) return `[${value.map(write).join(',')}]`
  const fields = Object.entries(value)
    .filter(([, field]) => field !== undefined)
    .map(([name, field]) => `${JSON.stringify(name)}:${write(field)}`)
  return `{${fields.join(',')}}`
}

function wholeNumber(value: number): string {
  if (value >= 2 ** 65 || value < -(2 ** 63)) return JSON.stringify(value)
  const exact = BigInt(value)
  if (exact > maxUint64) return String(maxUint64)
  if (exact === maxInt64 + 1n) return String(maxInt64)
  return String(exact < minInt64 ? minInt64 : exact)
}
