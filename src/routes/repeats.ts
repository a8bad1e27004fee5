// The header `Idempotency-Key`. A write's audit record keeps the key, so both commit together, on every manager.
import { createHash } from 'node:crypto'
import type { FastifyReply, FastifyRequest } from 'fastify'
import { byText } from '../env/order.js'
import { SwarmError } from '../model/errors.js'
import type { AuditRecord } from '../model/objects.js'
import type { RequestKey } from '../model/access/request-key.js'
import type { CallerManager, RequestAccess } from './access/request-access.js'
import { invalidInput } from './decode/strict.js'
import { waitArguments } from './schema/deployments.js'
import { isOwnWrite, keyHeader, type Operation } from './schema/operation.js'

const preconditions = ['If-Match', 'If-None-Match', 'If-Unmodified-Since']

/**
 * Returns the hook that gives a write's key to `RequestAccess`, and answers a repeat. It refuses a key or a
 * precondition that would have no effect, because the client relies on it.
 */
export function keyCheck(operation: Operation) {
  if (!isOwnWrite(operation)) return undefined
  const refused = operation.repeats === 'unchecked' ? [...preconditions, keyHeader] : preconditions
  return async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply | void> => {
    const { access, headers } = request
    const parameter = refused.find((name) => headers[name.toLowerCase()])
    if (parameter !== undefined)
      throw invalidInput({ parameter }, 'unknown', 'would have no effect on this request: leave it out')
    access.key = getRequestKey(request)
    if (!(await findEarlier(access)) || operation.repeats === 'answered') return
    return replayResponse(operation, reply)
  }
}

/**
 * Runs a write's handler. If that fails because a simultaneous request with the same key was faster, this request
 * counts as its repeat.
 */
export async function handleKeyed(
  operation: Operation,
  { access }: FastifyRequest,
  reply: FastifyReply,
  handle: () => FastifyReply | Promise<FastifyReply | void>,
): Promise<FastifyReply | void> {
  try {
    return await handle()
  } catch (error) {
    const mayHaveLost = access.earlier === undefined && !access.hasWritten && !reply.raw.headersSent
    if (!mayHaveLost || !(await findEarlier(access))) throw error
    return operation.repeats === 'answered' ? handle() : replayResponse(operation, reply)
  }
}

/**
 * Sets `access.earlier`, and returns whether the request is a repeat.
 * @throws {SwarmError} InvalidArgument if its key belongs to another request.
 */
async function findEarlier(access: RequestAccess): Promise<boolean> {
  if (access.key === undefined) return false
  access.earlier = (await access.manager()).wholeView.audit.get(access.key.id)
  if (access.earlier === undefined) return false
  if (access.earlier.request?.digest !== access.key.digest)
    throw invalidInput({ parameter: keyHeader }, 'invalid', 'was used for another request: choose a new one')
  access.isRecorded = true
  return true
}

function replayResponse(operation: Operation, reply: FastifyReply): FastifyReply {
  if (204 in operation.responses) return reply.code(204).send()
  throw new SwarmError('AlreadyExists', `the request with this ${keyHeader} has already taken effect`, {
    details: { reason: 'repeated', parameter: keyHeader },
  })
}

/** Calls `write`, unless the request is a repeat. Returns its result, or the audit record of the first request. */
export async function writeOnce<T>(
  { access }: Pick<FastifyRequest, 'access'>,
  write: (manager: CallerManager) => Promise<T>,
): Promise<{ readonly result?: T; readonly earlier?: AuditRecord }> {
  return access.earlier ? { earlier: access.earlier } : { result: await write(await access.manager()) }
}

function getRequestKey({
  access,
  headers,
  method,
  url,
  query,
  rawBody,
}: FastifyRequest): RequestKey | undefined {
  const sent = headers[keyHeader.toLowerCase()]
  if (!sent) return undefined
  const hash = createHash('sha256').update(JSON.stringify([access.caller.name, sent]))
  const id = hash.copy().digest('hex')
  const parameters = Object.entries(query ?? {}).filter(([name]) => !(name in waitArguments))
  hash.update(JSON.stringify([method, url.split('?')[0], parameters.sort(byText(([name]) => name))]))
  return { id, digest: hash.update(rawBody ?? '').digest('hex') }
}
