// Implements the header `Idempotency-Key`, which lets a client retry a write without applying it twice. A request with
// a key that has been used before is called a repeat. The key is stored in the write's audit record, which commits
// together with the write. So every manager can recognise a repeated request.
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
 * Returns the hook that stores a write's key in `RequestAccess`, and responds if the request is a repeat. The hook
 * refuses a key or a precondition header that this operation would ignore, because the client would wrongly rely on it.
 */
export function createKeyCheck(operation: Operation) {
  if (!isOwnWrite(operation)) return undefined
  const refused = operation.repeats === 'unchecked' ? [...preconditions, keyHeader] : preconditions
  return async (request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply | void> => {
    const { access, headers } = request
    const parameter = refused.find((name) => headers[name.toLowerCase()])
    if (parameter !== undefined)
      throw invalidInput({ parameter }, 'unknown', 'would have no effect on this request: leave it out')
    access.key = getRequestKey(request)
    const isRepeat = await findEarlier(access)
    // With `handled`, the handler builds the response to a repeat itself.
    if (!isRepeat || operation.repeats === 'handled') return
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
    const mayHaveLostRace = access.earlier === undefined && !access.hasWritten && !reply.raw.headersSent
    if (!mayHaveLostRace) throw error
    const isRepeat = await findEarlier(access)
    if (!isRepeat) throw error
    if (operation.repeats === 'handled') return handle()
    return replayResponse(operation, reply)
  }
}

/**
 * Sets `access.earlier`, and returns whether the request is a repeat.
 * @throws {SwarmError} InvalidArgument if its key belongs to another request.
 */
async function findEarlier(access: RequestAccess): Promise<boolean> {
  if (access.key === undefined) return false
  const { wholeView } = await access.manager()
  access.earlier = wholeView.audit.get(access.key.id)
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
  if (access.earlier) return { earlier: access.earlier }
  const manager = await access.manager()
  return { result: await write(manager) }
}

/** Returns the key's ID, which is private to the caller, and a digest that tells whether two requests are the same. */
function getRequestKey(request: FastifyRequest): RequestKey | undefined {
  const { access, headers, method, url, query, rawBody } = request
  const sent = headers[keyHeader.toLowerCase()]
  if (!sent) return undefined
  const hash = createHash('sha256').update(JSON.stringify([access.caller.name, sent]))
  const id = hash.copy().digest('hex')

  const [path] = url.split('?')
  // A repeat may wait for the outcome differently than the first request did.
  const parameters = Object.entries(query ?? {}).filter(([name]) => !(name in waitArguments))
  parameters.sort(byText(([name]) => name))
  hash.update(JSON.stringify([method, path, parameters]))
  hash.update(rawBody ?? '')
  return { id, digest: hash.digest('hex') }
}
