import { Type, type TSchema } from 'typebox'
import { archiveType, bytesType, type ResponseSpec } from '../operation.js'

const bytes = Type.String({ format: 'binary' })

/** A request body that is a tar archive. It may also be sent as `archiveType`. */
export const tarBody: TSchema = Type.Unsafe<unknown>({ content: { [bytesType]: { schema: bytes } } })

export const tarResponse = (description: string): ResponseSpec => ({
  description,
  schema: bytes,
  mediaTypes: [archiveType],
})

/** A response with process output: framed to separate stdout from stderr, or raw if the process has a terminal. */
export const outputResponse = (description: string): ResponseSpec => ({
  description,
  schema: bytes,
  mediaTypes: ['application/vnd.docker.multiplexed-stream', 'application/vnd.docker.raw-stream'],
})

/**
 * A progress stream with one JSON object per line. Engines send it as `application/json`, but our OpenAPI document
 * declares NDJSON, so that generated clients do not try to parse the whole response as one object.
 */
export const progressResponse = (description: string): ResponseSpec => ({
  description: `${description} One JSON object per line, with members such as \`status\`, \`id\`, \`progressDetail\` and \`stream\`. The status is 200 even if the engine fails later: the last line then has \`error\`.`,
  schema: bytes,
  mediaTypes: ['application/x-ndjson'],
})
