// The calls with which a manager relays a Docker API request, such as `docker exec`, to the node that runs the
// container. `perPeer` limits how many calls of one kind run at once.

import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

/**
 * The media types that a relayed response may have. A browser executes none of them, so a hostile node cannot inject a
 * script into the dashboard.
 */
export const relayedMediaTypes = [
  'application/json',
  'application/vnd.docker.raw-stream',
  'application/vnd.docker.multiplexed-stream',
  'application/octet-stream',
  'application/x-tar',
  'text/plain',
] as const

/** Describes a container's file to `docker cp`, in base64. */
export const pathStatHeader = 'x-docker-container-path-stat'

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

const engineCall = (name: string, perPeer: number, timeoutMs = 25_000) =>
  defineNodeCall({
    name,
    request: RelayedRequestSchema,
    reply: Type.Object({
      status: Type.Union([Type.Literal(101), Type.Integer({ minimum: 200, maximum: 599 })]),
      mediaType: Type.Optional(Type.Enum(relayedMediaTypes)),
      /** The value of `pathStatHeader`. */
      pathStat: Type.Optional(Type.String({ pattern: '^[A-Za-z0-9+/=_-]*$' })),
    }),
    limits: { requestBytes: 8 * megabytes, replyBytes: 8 * kilobytes, timeoutMs, perPeer },
    streams: { input: true, output: true, stallMs: Infinity },
  })

/**
 * Each call sends a request about a task's container to a node's engine. The output is the response's body, or the raw stream
 * after an upgrade. The node parses its engine's HTTP, so that a manager never has to.
 */
export const engineCalls = {
  /** Requests that end by themselves. */
  request: engineCall('request-engine', 16),
  /**
   * Long-lived requests: logs, statistics and waits. A log shipper may have one open for every task. The limits of all
   * these calls must together stay below the 256 connections that a worker may have.
   */
  follow: engineCall('follow-engine', 160),
  /**
   * The streams of `docker exec` and `docker attach`. They have their own limit, so that many `follow` calls cannot
   * lock an administrator out.
   */
  attach: engineCall('attach-engine', 48),
  /** The requests of `docker cp`. The input is the archive of a PUT, which the engine unpacks before it replies. */
  copy: engineCall('copy-engine', 8, 600_000),
}
