/**
 * The part of a JSON schema that determines a value's static type. It ignores enums, formats and extra fields, because
 * a newer skepd may know more of them. `skep` checks responses with it, because loading and compiling a `Shape` takes
 * longer than most commands.
 */
export interface Structure {
  /** If absent, any value matches. */
  readonly type?: 'object' | 'array' | 'string' | 'number' | 'integer' | 'boolean' | undefined
  readonly nullable?: boolean | undefined
  readonly required?: readonly string[] | undefined
  readonly properties?: Readonly<Record<string, Structure>> | undefined
  /** The structure of a list's items, or of a map's values. */
  readonly items?: Structure | undefined
}

/** Describes the first place where a value does not match a structure, such as `/Spec/Name must be string`. */
export function findMismatch(structure: Structure, value: unknown, path = ''): string | undefined {
  const { type, nullable, required = [], properties = {}, items } = structure
  if (type === undefined || (value === null && nullable === true)) return undefined
  if (!hasType(value, type)) return `${path} must be ${type}`
  if (typeof value !== 'object' || value === null) return undefined
  const missing = required.find((key) => !Object.hasOwn(value, key))
  if (missing !== undefined) return `${path} must have ${missing}`
  for (const [key, member] of Object.entries(value)) {
    const inner = Object.hasOwn(properties, key) ? properties[key] : items
    const mismatch = inner && member !== undefined && findMismatch(inner, member, `${path}/${key}`)
    if (mismatch) return mismatch
  }
  return undefined
}

function hasType(value: unknown, type: Structure['type']): boolean {
  if (type === 'integer') return Number.isInteger(value)
  return value !== null && type === (Array.isArray(value) ? 'array' : typeof value)
}
