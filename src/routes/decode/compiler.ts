import type { FastifyInstance } from 'fastify'
import { asError } from '../../env/as-error.js'
import type { TSchema } from 'typebox'
import { decodeBody } from './body.js'

/** Prevents Fastify from loading its default validator and serializer, which `useOwnCompilers` replaces. */
export const schemaController = {
  compilersFactory: { buildValidator: () => notUsed, buildSerializer: () => notUsed },
}

/**
 * Configures Fastify to decode request bodies as Go does. Queries and paths are not validated here, because each
 * endpoint has its own rules. Routes encode their own responses, so response schemas serve only as documentation.
 */
export function useOwnCompilers(app: FastifyInstance): void {
  app.setValidatorCompiler<TSchema>(({ schema, httpPart }) => {
    if (httpPart !== 'body') return (value: unknown) => ({ value })
    return (body: unknown) => decodeIfAny(schema, body)
  })
  app.setSerializerCompiler(() => (value) => JSON.stringify(value))
}

function decodeIfAny(schema: TSchema, body: unknown): { value: unknown } | { error: Error } {
  try {
    return { value: decodeBody(schema, Buffer.isBuffer(body) ? body : undefined) }
  } catch (error) {
    return { error: asError(error) }
  }
}

function notUsed(): never {
  throw new Error('a schema was compiled before useOwnCompilers')
}
