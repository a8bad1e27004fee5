import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

/** The media types of relayed responses. A browser runs none of them, so a node cannot attack the dashboard's user. */
export const relayedMediaTypes = [
  'application/json',
  'application/vnd.docker.raw-stream',
  'application/vnd.docker.multiplexed-stream',
  'application/octet-stream',
  'text/plain',
] as const

const RelayedRequestSchema = Type.Object({
  method: Type.String(),
  /** The path with its query, but without the API version. */
  path: Type.String(),
  apiVersion: Type.String({ pattern: '^[0-9.]+$' }),
  /** The client's JSON. Empty if the request has no body. */
  body: Type.String(),
  /** Whether the client wants to hijack the connection. The call's input is then the process's standard input. */
  isUpgrade: Type.Boolean(),
})
export type RelayedRequest = Spec<typeof RelayedRequestSchema>

/**
 * Sends a request about a task's container to a node's engine. The output is the response's body, or the raw stream
 * after an upgrade. The node parses its engine's HTTP, so that a manager never has to.
 */
export const engineCall = defineNodeCall({
  name: 'request-engine',
  request: RelayedRequestSchema,
  reply: Type.Object({
    status: Type.Union([Type.Literal(101), Type.Integer({ minimum: 200, maximum: 599 })]),
    mediaType: Type.Optional(Type.Enum(relayedMediaTypes)),
  }),
  // A worker may have 256 connections to a manager, and needs some for other calls.
  limits: { requestBytes: 8 * megabytes, replyBytes: kilobytes, timeoutMs: 60_000, perPeer: 200 },
  streams: { input: true, output: true, stallMs: Infinity },
})
