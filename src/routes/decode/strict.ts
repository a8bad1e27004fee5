import type { TSchema } from 'typebox'
import { SwarmError, type ErrorReason } from '../../model/errors.js'
import { nearest } from '../../model/text/nearest.js'
import type { SchemaNode } from '../../model/spec/schema.js'
import { isInRange, parseGoBoolean, toPlain } from './decode.js'
import type { QueryOf } from '../schema/infer.js'
import type { Operation } from '../schema/operation.js'
import { base64Fault } from './base64.js'
import { JsonNumber, JsonObject, type JsonValue } from './json-syntax.js'
import { ownValue } from '../../env/own.js'

/** A parameter of the query, or a path in the body such as `services[0].Name`. The body itself has the empty path. */
type InputLocation = { readonly parameter: string } | { readonly field: string }

/** Errors quote only so many characters of a name. */
const longestName = 200

export function invalidInput(location: InputLocation, reason: ErrorReason, fault: string): SwarmError {
  const subject =
    'parameter' in location
      ? `the parameter ${location.parameter}`
      : location.field === ''
        ? 'the body'
        : `the member ${location.field}`
  return new SwarmError('InvalidArgument', `${subject} ${fault}`, { details: { reason, ...location } })
}

/**
 * Parses the query of a URL. An absent flag is false, unless it has a default. A list of texts repeats its parameter.
 * @throws {SwarmError} InvalidArgument, with the parameter in its details.
 */
export function decodeQuery<O extends Operation>(operation: O, url: string): QueryOf<O>
export function decodeQuery({ query = {}, required = [] }: Operation, url: string): unknown {
  const given = new URLSearchParams(/\?.*/s.exec(url)?.[0])
  for (const name of given.keys())
    if (!Object.hasOwn(query, name)) throw unknownName({ parameter: name.slice(0, longestName) }, name, query)
  const entries = Object.entries<SchemaNode>(query).map(([parameter, schema]) => {
    if (schema.type === 'array') return [parameter, given.getAll(parameter)] as const
    const [text, again] = given.getAll(parameter)
    if (again !== undefined) throw invalidInput({ parameter }, 'repeated', 'is repeated')
    if (!text && required.includes(parameter)) throw invalidInput({ parameter }, 'missing', 'is required')
    if (text === undefined)
      return [parameter, schema.default ?? (schema.type === 'boolean' ? false : undefined)] as const
    const value =
      schema.type === 'string'
        ? text
        : schema.type === 'boolean'
          ? (parseGoBoolean(text) ?? text)
          : new JsonNumber(text)
    return [parameter, scalar(schema, value, { parameter })] as const
  })
  return Object.fromEntries(entries)
}

/**
 * Decodes a body. `null` stands for an absent member, because generated clients send it for those that are not set.
 * @throws {SwarmError} InvalidArgument, with the path of the first fault in its details.
 */
export function decodeStrictly(schema: TSchema, value: JsonValue): unknown {
  return read(schema, value, '')
}

function read(schema: SchemaNode, value: JsonValue, field: string): unknown {
  if (schema.type === 'object') {
    if (!(value instanceof JsonObject)) throw invalidInput({ field }, 'invalid', 'must be a JSON object')
    return members(schema, value, field)
  }
  if (schema.type !== 'array') return scalar(schema, value, { field })
  if (!Array.isArray(value)) throw invalidInput({ field }, 'invalid', 'must be a list')
  return value.map((item: JsonValue, at) => read(schema.items ?? {}, item, `${field}[${at}]`))
}

function members(schema: SchemaNode, { fields }: JsonObject, parent: string): object {
  const {
    properties = {},
    required = [],
    additionalProperties: others = schema.properties === undefined,
  } = schema
  const joinPath = (name: string) => (parent === '' ? name : `${parent}.${name}`)
  const found = new Map<string, unknown>()
  for (const [name, value] of fields) {
    const declared = ownValue(properties, name)
    const shown = name.slice(0, longestName)
    const field = declared === undefined && others !== false ? `${parent}[${shown}]` : joinPath(shown)
    if (found.has(name)) throw invalidInput({ field }, 'repeated', 'is repeated')
    if (declared !== undefined) found.set(name, value === null ? undefined : read(declared, value, field))
    else if (others !== false) found.set(name, read(others === true ? {} : others, value, field))
    else throw unknownName({ field }, name, properties)
  }
  const missing = required.find((name) => found.get(name) === undefined)
  if (missing !== undefined) throw invalidInput({ field: joinPath(missing) }, 'missing', 'is required')
  return Object.fromEntries([...found].filter(([, value]) => value !== undefined))
}

function scalar(schema: SchemaNode, value: JsonValue, location: InputLocation): unknown {
  const mustBe = (wanted: string) => invalidInput(location, 'invalid', `must be ${wanted}`)
  switch (schema.type) {
    case 'boolean':
      if (typeof value !== 'boolean') throw mustBe('true or false')
      return value
    case 'string':
      if (typeof value !== 'string') throw mustBe('a string')
      if (schema.enum?.includes(value) === false) throw mustBe(`one of ${schema.enum.join(', ')}`)
      if (schema.format !== 'byte') return value
      if (base64Fault(value) !== undefined) throw mustBe('in base64')
      return Buffer.from(value, 'base64').toString('base64')
    case 'integer':
    case 'number': {
      const { type, format = 'int64', minimum = -Infinity, maximum = Infinity } = schema
      const text = value instanceof JsonNumber ? value.text : ''
      // Adding 0 turns -0 into 0.
      const number = Number(text) + 0
      if (type === 'integer' && !isInRange(text, format)) throw mustBe(`a whole number (${format})`)
      if (text === '' || !Number.isFinite(number)) throw mustBe('a number')
      if (number < minimum) throw mustBe(`at least ${minimum}`)
      if (number > maximum) throw mustBe(`at most ${maximum}`)
      return number
    }
    default:
      return toPlain(value)
  }
}

function unknownName(location: InputLocation, name: string, declared: object): SwarmError {
  const known = Object.keys(declared)
  const meant = known.find((other) => other.toLowerCase() === name.toLowerCase()) ?? nearest(name, known)[0]
  const choice = known.length === 0 ? 'this request takes none' : `use one of ${known.join(', ')}`
  return invalidInput(
    location,
    'unknown',
    `is unknown: ${meant === undefined ? choice : `did you mean ${meant}?`}`,
  )
}
