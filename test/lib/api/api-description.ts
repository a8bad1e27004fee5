import { Compile, type Validator } from 'typebox/schema'

/** The parts of an HTTP response that an API description specifies. */
export interface HttpResponse {
  readonly status: number
  readonly headers: { readonly 'content-type'?: string | undefined }
  readonly text: string
}

/** An accepted difference between responses and an API description. */
export interface AcceptedFault {
  readonly name: string
  readonly reason: string
  /** Matches what `faultsOf` returns. */
  readonly fault: RegExp
}

/** A schema of an OpenAPI document. */
export type Schema = Readonly<Record<string, unknown>>

export interface Operation {
  readonly id: string
  readonly method: string
  /** Such as `/secrets/{id}`. */
  readonly path: string
  /** The documented responses, by HTTP status. */
  readonly responses: Readonly<Record<string, ExpectedResponse>>
}

export interface ExpectedResponse {
  /** Empty if the response has no body. */
  readonly mediaTypes: readonly string[]
  readonly schema: Schema
}

/** Checks responses against an OpenAPI document. */
export class ApiDescription {
  readonly #operations: readonly (Operation & { readonly pattern: RegExp })[]
  readonly #structs: Readonly<Record<string, Schema>>
  readonly #validators = new Map<Schema, Validator>()

  /**
   * @param structs the named schemas, by `$ref`. These and the schemas of `operations` must have passed through
   * `strictly`.
   */
  constructor(operations: readonly Operation[], structs: Readonly<Record<string, Schema>>) {
    this.#structs = structs
    const parameter = /\{\w+\}/g
    const fixedLength = ({ path }: Operation) => path.replaceAll(parameter, '').length
    this.#operations = operations
      .map((operation) => ({
        ...operation,
        pattern: new RegExp(`^(/v[\\d.]+)?${operation.path.replaceAll(parameter, '.+')}$`),
      }))
      // Try the most specific path first, because `/volumes/{id}` also matches `/volumes/create`.
      .sort((a, b) => fixedLength(b) - fixedLength(a))
  }

  /**
   * Lists how a response differs from the description, such as `SecretInspect 200: /Colour is not documented: "red"`.
   * Returns an empty list if the description lacks the operation.
   */
  faultsOf(method: string, path: string, response: HttpResponse): readonly string[] {
    const [pathname = ''] = path.split('?')
    const operation = this.#operations.find((each) => each.method === method && each.pattern.test(pathname))
    if (operation === undefined) return []
    const expected = operation.responses[response.status]
    const faults =
      expected === undefined
        ? [`the status is not documented: ${response.text}`]
        : this.#faultsIn(expected, response)
    return faults.map((fault) => `${operation.id} ${response.status}: ${fault}`)
  }

  #faultsIn({ mediaTypes, schema }: ExpectedResponse, { headers, text }: HttpResponse): readonly string[] {
    if (mediaTypes.length === 0) return text === '' ? [] : [`a body is not documented: ${text}`]
    const [type = ''] = (headers['content-type'] ?? '').split(';')
    if (!mediaTypes.includes(type)) return [`the type is ${type}: ${text}`]
    if (!type.includes('json')) return []
    // A stream has one value per line. In application/json-seq, a record separator precedes each.
    const values = mediaTypes.includes('application/jsonl')
      ? text.replaceAll('\u001e', '').split('\n').filter(Boolean)
      : [text]
    return values.flatMap((value) => this.#faultsOfValue(schema, JSON.parse(value)))
  }

  #faultsOfValue(schema: Schema, value: unknown): readonly string[] {
    const validator = this.#validatorOf(schema)
    if (validator.Check(value)) return []
    const [, errors] = validator.Errors(value)
    return errors.flatMap(({ keyword, instancePath, message, params }) => {
      const shown = JSON.stringify(valueAt(value, instancePath))
      // Skip these summary errors, because more specific errors report the same problem.
      if (['additionalProperties', 'anyOf', 'const'].includes(keyword)) return []
      if (keyword === 'boolean') return [`${instancePath} is not documented: ${shown}`]
      return [`${instancePath || 'the body'} ${message} (${JSON.stringify(params)}): ${shown}`]
    })
  }

  /** Compiles a schema on first use. That takes about 20 ms, and makes checks a hundred times faster. */
  #validatorOf(schema: Schema): Validator {
    const present = this.#validators.get(schema)
    if (present !== undefined) return present
    const compiled = Compile(this.#structs, schema)
    this.#validators.set(schema, compiled)
    return compiled
  }
}

/** @param pointer as in RFC 6901. */
function valueAt(value: unknown, pointer: string): unknown {
  const names = pointer.split('/').slice(1)
  return names.reduce<unknown>((within, name) => {
    const members = within as Readonly<Record<string, unknown>> | undefined
    return members?.[name.replaceAll('~1', '/').replaceAll('~0', '~')]
  }, value)
}

/** JSON Schema equivalents of OpenAPI's formats. */
const formats: Readonly<Record<string, object>> = {
  int64: { minimum: -(2 ** 63), maximum: 2 ** 63 },
  byte: { pattern: '^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$' },
}

/** A parser reviver that converts OpenAPI schemas to JSON Schema that forbids undocumented fields. */
export function strictly(_name: unknown, value: unknown): unknown {
  if (typeof value !== 'object' || value === null || Array.isArray(value)) return value
  const { type, format, properties, nullable, 'x-nullable': isNullable = nullable } = value as Schema
  const strict = {
    ...value,
    ...(type === 'object' && properties !== undefined && { additionalProperties: false }),
    ...(typeof format === 'string' && formats[format]),
  }
  return isNullable === true ? { anyOf: [{ const: null }, strict] } : strict
}
