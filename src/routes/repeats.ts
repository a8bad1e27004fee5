// The header `Idempotency-Key`. A write's audit record keeps the key, so both commit together, on every manager.
import { createHash } from 'node:crypto'
import type { FastifyRequest } from 'fastify'
import { byText } from '../env/order.js'
import { SwarmError } from '../model/errors.js'
import type { RequestKey } from '../model/request-key.js'
import type { CallerManager } from './access/request-access.js'
import { waitArguments } from './schema/deployments.js'
import type { AuditRecord } from '../model/objects.js'

export type KeyedRequest = Pick<FastifyRequest, 'access' | 'headers' | 'method' | 'url' | 'rawBody'> & {
  readonly query: object
}

/**
 * Calls `write`, unless a request with the same key has succeeded. It must pass `key` on to `Control`.
 * @returns its result or, for a repeat, the audit record of the first request.
 * @throws {SwarmError} InvalidArgument if the key was used for another request.
 */
export async function writeOnce<T>(
  request: KeyedRequest,
  write: (manager: CallerManager, key: { readonly request?: RequestKey }) => Promise<T>,
): Promise<{ readonly result?: T; readonly earlier?: AuditRecord }> {
  const manager = await request.access.manager()
  const key = keyOf(request)
  const earlier = manager.wholeView.audit.get(key?.id)
  if (earlier === undefined) return { result: await write(manager, key ? { request: key } : {}) }
  if (earlier.request?.digest !== key?.digest)
    throw new SwarmError(
      'InvalidArgument',
      'this Idempotency-Key was used for another request: choose a new one',
      {
        details: { parameter: 'Idempotency-Key' },
      },
    )
  request.access.isRecorded = true
  return { earlier }
}

function keyOf({ access, headers, method, url, query, rawBody }: KeyedRequest): RequestKey | undefined {
  const sent = headers['idempotency-key']
  if (!sent) return undefined
  const hash = createHash('sha256').update(JSON.stringify([access.caller.name, sent]))
  const id = hash.copy().digest('hex')
  const parameters = Object.entries(query).filter(([name]) => !(name in waitArguments))
  hash.update(JSON.stringify([method, url.split('?')[0], parameters.sort(byText(([name]) => name))]))
  return { id, digest: hash.update(rawBody ?? '').digest('hex') }
}
