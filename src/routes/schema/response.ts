import { Type, type Static, type TProperties, type TSchema } from 'typebox'

/** Building blocks for response schemas. Docker's request schemas are in src/model/spec. */

/** Builds the schema of an object in a response. Every field is required unless it is marked `optional`. */
export const responseStruct = <P extends TProperties>(title: string, fields: P, description: string) =>
  Type.Object(fields, { title, description })

/** The same for a request to one of Skep's own routes. */
export const requestStruct = responseStruct

/** A response with its own type. Even a list is a member of an object, so that a later version can add others. */
export const objectResponse = <P extends TProperties>(title: string, fields: P, description: string) => ({
  200: { description, schema: responseStruct(title, fields, description) },
})

export const optional = Type.Optional

export const nullable = <S extends TSchema>(schema: S) =>
  Type.Unsafe<Static<S> | null>({ ...schema, nullable: true })

export const time = (description?: string) =>
  Type.String({ format: 'date-time', ...(description !== undefined && { description }) })

/** The schema of a string enum. If the string may also be empty, use the `word` helper instead. */
export const oneOf = <const Word extends string>(words: readonly Word[], description?: string) =>
  Type.Unsafe<Word>({ type: 'string', enum: words, ...(description !== undefined && { description }) })

/** Like `oneOf`, for a response whose values a later release may extend. Generated clients get a plain string. */
export const openEnum = <const Word extends string>(words: readonly Word[], description: string) =>
  Type.Unsafe<Word>({ type: 'string', 'x-extensible-enum': words, description })

/** An object with arbitrary keys, whose values all have the same schema. */
export const mapOf = (schema: object, description?: string) =>
  Type.Unsafe<Readonly<Record<string, object>>>({
    type: 'object',
    additionalProperties: schema,
    ...(description !== undefined && { description }),
  })
