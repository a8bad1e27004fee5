import { Type, type TProperties, type TSchema } from 'typebox'

/** Building blocks of what the API answers. Requests: src/model/spec. */

/** A struct of answers: every answer holds each member that is not `optional`. */
export const answer = <P extends TProperties>(title: string, members: P, description: string) =>
  Type.Object(members, { title, description })

export const optional = Type.Optional

export const nullable = <S extends TSchema>(schema: S): S => ({ ...schema, nullable: true })

export const time = (description?: string) =>
  Type.String({ format: 'date-time', ...(description !== undefined && { description }) })

/** One of a closed set, where there always is one. Else `word`. */
export const oneOf = (words: readonly string[], description?: string) =>
  Type.String({ enum: words, ...(description !== undefined && { description }) })

/** Members with names of their own, all alike. */
export const mapOf = (schema: object, description?: string) =>
  Type.Unsafe<Readonly<Record<string, object>>>({
    type: 'object',
    additionalProperties: schema,
    ...(description !== undefined && { description }),
  })
