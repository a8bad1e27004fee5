import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { once } from 'node:events'
import type { IncomingMessage } from 'node:http'
import { request as httpsRequest } from 'node:https'
import { text } from 'node:stream/consumers'
import { createCsr, generateKey, privateKeyPem } from '../../../src/ca/index.js'
import type { CredentialResponse } from '../../../src/routes/schema/access.js'
import type { Endpoint } from '../clients/http-client.js'
import type { Skepd } from './skepd.js'

export interface UserTls {
  readonly ca: string
  readonly cert: string
  readonly key: string
}

/** Makes one API request as some caller. */
export type ApiCall = (
  method: string,
  path: string,
  body?: unknown,
) => Promise<{ status: number; text: string }>

/** Creates a user through the unix socket. The swarm must have the label `skep.access.listen`. */
export async function addUser(
  skepd: Skepd,
  name: string,
  role: string,
  stacks: readonly string[] = [],
  lifetimeSeconds = 3600,
): Promise<UserTls> {
  const key = generateKey({ randomBytes })
  const body = { name, role, stacks, lifetimeSeconds, csr: createCsr(key) }
  const reply = await skepd.request('POST', '/skep/v1/users', { body })
  assert.equal(reply.status, 201, reply.text)
  const { ca, certificate } = reply.json() as CredentialResponse
  return { ca, cert: certificate, key: privateKeyPem(key) }
}

/** Sends a request to a port for users, and returns the response when its headers arrive. */
export async function openAs(
  tls: Partial<UserTls>,
  to: Endpoint,
  method: string,
  path: string,
  body?: unknown,
  more: Readonly<Record<string, string>> = {},
): Promise<IncomingMessage> {
  const headers = body === undefined ? more : { ...more, 'Content-Type': 'application/json' }
  const outgoing = httpsRequest({ ...to, ...tls, servername: 'localhost', method, path, headers })
  outgoing.on('error', () => undefined).end(body === undefined ? undefined : JSON.stringify(body))
  const [response] = (await once(outgoing, 'response')) as [IncomingMessage]
  return response
}

export function callAs(
  tls: Partial<UserTls>,
  to: Endpoint,
  headers?: Readonly<Record<string, string>>,
): ApiCall {
  return async (method, path, body) => {
    const response = await openAs(tls, to, method, path, body, headers)
    return { status: response.statusCode ?? 0, text: await text(response) }
  }
}

export function callAsRoot(skepd: Skepd): ApiCall {
  return (method, path, body) => skepd.request(method, path, { body })
}

/** Makes a request that must succeed, and returns its JSON. */
export async function ok<T = { ID: string }>(call: ApiCall, ...request: Parameters<ApiCall>): Promise<T> {
  const reply = await call(...request)
  assert.ok(reply.status < 300, `${request[0]} ${request[1]}: ${reply.status} ${reply.text}`)
  return (reply.text === '' ? undefined : JSON.parse(reply.text)) as T
}
