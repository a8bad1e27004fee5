// Parses the JSON messages of calls between nodes, and converts a peer's failure message to an error.

import { Type, type TSchema } from 'typebox'
import { errorCodes, SwarmError, parseDetails } from '../../model/errors.js'
import { Shape } from '../../model/validation/shape.js'
import type { Spec } from '../../model/spec/index.js'
import { sanitize } from '../bounds.js'
import { jsonWeight, maxJsonWeight } from '../json-weight.js'

/** The payload of a `Failure` frame. */
export const failureShape = new Shape(
  Type.Object({
    code: Type.String(),
    message: Type.String(),
    /** See `ErrorDetails`. */
    details: Type.Optional(
      Type.Partial(
        Type.Object({
          reason: Type.String(),
          kind: Type.String(),
          name: Type.String(),
          field: Type.String(),
          text: Type.String(),
          remedies: Type.Array(Type.Unknown()),
        }),
      ),
    ),
    /** Set if the server closes the connection, so that the caller does not use it again. */
    isLast: Type.Optional(Type.Literal(true)),
  }),
)

export function errorOfFailure({ code, message, details }: Spec<typeof failureShape.schema>): SwarmError {
  return new SwarmError(errorCodes.find((known) => known === code) ?? 'Unknown', message, {
    details: parseDetails(details),
  })
}

/**
 * Parses and validates a JSON message. Returns undefined if it is malformed. It gives no reason, because a reason
 * could quote hostile or secret text.
 * @param maxWeight limits the cost of parsing: see `jsonWeight`. Pass `Infinity` only for a manager's message.
 */
export function parseMessage<S extends TSchema>(
  shape: Shape<S>,
  payload: Buffer,
  maxWeight: number,
): Spec<S> | undefined {
  const text = payload.toString()
  if (maxWeight !== Infinity && jsonWeight(text, maxWeight) > maxWeight) return undefined
  return shape.parse(text)
}

/** Like `parseMessage`, for a hostile node's reply. Also removes unknown fields and unprintable characters. */
export function parseHostileMessage<S extends TSchema>(
  shape: Shape<S>,
  payload: Buffer,
): Spec<S> | undefined {
  const value = sanitize(shape.schema, parseMessage(shape, payload, maxJsonWeight))
  return value !== undefined && shape.validate(value) ? value : undefined
}
