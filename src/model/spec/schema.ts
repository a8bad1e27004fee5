import { Type, type Static, type TOptional, type TProperties, type TSchema } from 'typebox'
import { mapValues } from '../../env/own.js'

/**
 * Building blocks of the schemas in this directory.
 *
 * The schemas describe user input as Docker's Go structs decode it: every field is optional, field names are
 * case-insensitive, and unknown fields are dropped. Three annotations add what JSON Schema cannot express:
 * - `title` is the name of the Go struct, which appears in error messages.
 * - `format` of a number is its Go type, which also sets its range.
 * - `componentName` distinguishes structs that have the same name in different Go packages.
 */

/** The static type of a schema. It is deeply readonly, because specs are never changed in place. */
export type Spec<S extends TSchema> = DeepReadonly<Static<S>>

/** A spec that has passed validation, as all stored ones have. In a request, the name may be missing. */
export type WithName<S> = S & { readonly Name: string }

type DeepReadonly<T> = T extends readonly (infer Item)[]
  ? readonly DeepReadonly<Item>[]
  : T extends object
    ? { readonly [K in keyof T]: DeepReadonly<T[K]> }
    : T

type AllOptional<P extends TProperties> = { [K in keyof P]: TOptional<P[K]> }

interface StructOptions {
  /** The name of the OpenAPI component, if it differs from `title`. */
  readonly componentName?: string
  /** If `always`, an unset struct is serialized as `{}` instead of being omitted, as in Go. */
  readonly presence?: 'always'
}

/** Defines the schema of a Go struct: an object whose fields are all optional. */
export function struct<P extends TProperties>(
  title: string,
  fields: P,
  description: string,
  options?: StructOptions,
) {
  const optional = mapValues(fields, (schema) => Type.Optional(schema)) as AllOptional<P>
  return Type.Object(optional, { title, description, ...options })
}

/** Returns the name of a struct's OpenAPI component. */
export function componentName(schema: TSchema): string | undefined {
  const names = schema as { componentName?: string; title?: string }
  return names.componentName ?? names.title
}

/**
 * Controls when a field is written to JSON (see canonical.ts). By default, a zero value is omitted.
 * - `always`: an absent field is written as Go's zero value (no `omitempty`).
 * - `pointer`: zero and absent are different, and both are preserved.
 */
export type Presence = 'always' | 'pointer'

export const text = (description?: string, presence?: Presence) =>
  Type.String(annotate(description, presence))
export const flag = (description?: string, presence?: Presence) =>
  Type.Boolean(annotate(description, presence))
export const float64 = (description?: string, presence?: Presence) =>
  Type.Number({ format: 'double', ...annotate(description, presence) })
export const list = <S extends TSchema>(items: S, description?: string) =>
  Type.Array(items, annotate(description))
export const texts = (description?: string) => Type.Array(Type.String(), annotate(description))

/** A string from a fixed set. `manager/control` validates the value, so that it can return Docker's error texts. */
export const word = (words: readonly string[], description?: string, presence?: Presence) =>
  Type.String({ examples: words, ...annotate(description, presence) })

/** A byte string. It stays in base64, the form in which Go writes it to JSON. */
export const base64 = (description?: string) => Type.String({ format: 'byte', ...annotate(description) })

export const stringMap = (description?: string, presence?: Presence) =>
  Type.Unsafe<Record<string, string>>({
    type: 'object',
    additionalProperties: { type: 'string' },
    ...annotate(description, presence),
  })

const integer = (format: string) => (description?: string, presence?: Presence) =>
  Type.Integer({ format, ...annotate(description, presence) })

export const int64 = integer('int64')
export const int = integer('int')
export const uint64 = integer('uint64')
export const uint32 = integer('uint32')
/** Schema for a Go `time.Duration`. Adds "in nanoseconds" to the first sentence of the description. */
export const nanoseconds = (description: string, presence?: Presence) =>
  int64(description.replace('.', ', in nanoseconds.'), presence)

/** Adds an example value for the OpenAPI document. */
export const example = <S extends TSchema>(value: unknown, schema: S): S => ({ ...schema, example: value })

function annotate(description?: string, presence?: Presence): { description?: string; presence?: Presence } {
  const annotations: { description?: string; presence?: Presence } = {}
  if (description !== undefined) annotations.description = description
  if (presence !== undefined) annotations.presence = presence
  return annotations
}

/** The keywords of JSON Schema, for code that walks a schema. */
export interface SchemaNode {
  readonly type?: string
  readonly format?: string
  readonly title?: string
  readonly presence?: Presence
  readonly multiline?: boolean
  readonly default?: unknown
  readonly const?: unknown
  readonly enum?: readonly string[]
  readonly minimum?: number
  readonly maximum?: number
  readonly items?: SchemaNode
  readonly anyOf?: readonly SchemaNode[]
  readonly required?: readonly string[]
  readonly properties?: Readonly<Record<string, SchemaNode>>
  readonly additionalProperties?: SchemaNode | boolean
}
