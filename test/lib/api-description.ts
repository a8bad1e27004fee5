import { Compile, type Validator } from 'typebox/schema'

/** The parts of an HTTP answer that a description has a say in. */
export interface Answer {
  readonly status: number
  readonly headers: { readonly 'content-type'?: string | undefined }
  readonly text: string
}

/** A way in which answers may differ from a description. */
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
  /** By status. */
  readonly answers: Readonly<Record<string, ExpectedResponse>>
}

export interface ExpectedResponse {
  /** Empty = no body. */
  readonly mediaTypes: readonly string[]
  readonly schema: Schema
}

/** Finds out whether answers are as an OpenAPI document describes them. */
export class ApiDescription {
  readonly #operations: readonly (Operation & { readonly pattern: RegExp })[]
  readonly #structs: Readonly<Record<string, Schema>>
  readonly #validators = new Map<Schema, Validator>()

  /** @param structs by the reference to them. Their schemas and those of `operations` have gone through `strictly`. */
  constructor(operations: readonly Operation[], structs: Readonly<Record<string, Schema>>) {
    this.#structs = structs
    const parameter = /\{\w+\}/g
    const fixedLength = ({ path }: Operation) => path.replaceAll(parameter, '').length
    this.#operations = operations
      .map((operation) => ({
        ...operation,
        pattern: new RegExp(`^(/v[\\d.]+)?${operation.path.replaceAll(parameter, '.+')}$`),
      }))
      // `/volumes/{id}` would match `/volumes/create` as well.
      .sort((a, b) => fixedLength(b) - fixedLength(a))
  }

  /**
   * Every way in which an answer differs from the description: `SecretInspect 200: /Colour is not documented: "red"`.
   * None if the description lacks the operation.
   */
  faultsOf(method: string, path: string, response: Answer): readonly string[] {
    const [pathname = ''] = path.split('?')
    const operation = this.#operations.find((each) => each.method === method && each.pattern.test(pathname))
    if (operation === undefined) return []
    const expected = operation.answers[response.status]
    const faults =
      expected === undefined
        ? [`the status is not documented: ${response.text}`]
        : this.#faultsIn(expected, response)
    return faults.map((fault) => `${operation.id} ${response.status}: ${fault}`)
  }

  #faultsIn({ mediaTypes, schema }: ExpectedResponse, { headers, text }: Answer): readonly string[] {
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
      // Others say more: those of each unknown member, and of the form that a nullable value has when it is not null.
      if (['additionalProperties', 'anyOf', 'const'].includes(keyword)) return []
      if (keyword === 'boolean') return [`${instancePath} is not documented: ${shown}`]
      return [`${instancePath || 'the body'} ${message} (${JSON.stringify(params)}): ${shown}`]
    })
  }

  /** Compiles a schema when it is needed first. That takes some 20 ms, and makes checks a hundred times as fast. */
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

/** Formats of OpenAPI in terms of JSON Schema. */
const formats: Readonly<Record<string, object>> = {
  int64: { minimum: -(2 ** 63), maximum: 2 ** 63 },
  byte: { pattern: '^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$' },
}

/** For parsers: turns schemas of OpenAPI into JSON Schema that allows no members beyond those that it names. */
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
