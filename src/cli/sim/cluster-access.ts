import type { KeyObject } from 'node:crypto'
import { createSecureContext, type SecureContext } from 'node:tls'
import {
  checkRootDigest,
  clientTlsOptions,
  createCsr,
  generateKey,
  joinTlsOptions,
  parseJoinToken,
  type NodeCredentials,
} from '../../ca/index.js'
import type { Env } from '../../env/env.js'
import type { HostPort } from '../../node/addresses.js'
import { callNode } from '../../node/cluster-port/cluster-calls.js'
import { askForRoot, certificateCall, checkIssued, managersOf, readIssued } from '../../node/certificates.js'
import type { WeightedManager } from '../../node/remotes.js'

/** A swarm that nodes can join. */
export interface SwarmToJoin {
  readonly address: HostPort
  readonly token: string
  /** Checked against the token. */
  readonly rootPem: string
  /** For the calls of nodes without a certificate: the same for all, because it takes longer than a call. */
  readonly secureContext: SecureContext
}

/** A node's certificate, which it has nowhere but in memory. */
export interface JoinedWorker {
  readonly nodeId: string
  readonly managers: readonly WeightedManager[]
  readonly credentials: NodeCredentials
}

/**
 * The root of the swarm at `address`, once for all nodes of a crowd.
 * @throws {SwarmError} Unknown for a malformed token or another root than the token's; Unavailable.
 */
export async function findSwarm(env: Env, address: HostPort, token: string): Promise<SwarmToJoin> {
  const parsed = parseJoinToken(token)
  const rootPem = await askForRoot(env, address)
  checkRootDigest(parsed, rootPem)
  return { address, token, rootPem, secureContext: createSecureContext(joinTlsOptions(rootPem)) }
}

/**
 * A first certificate by token. With `key` and `csrPem` of an earlier attempt, a request whose answer got lost makes no
 * second node: each signature of a request is another one.
 * @throws {SwarmError} InvalidArgument when the token is refused; Unavailable, DeadlineExceeded.
 */
export async function join(
  env: Env,
  { address, token, rootPem, secureContext }: SwarmToJoin,
  key: KeyObject,
  csrPem: string,
): Promise<JoinedWorker> {
  const request = { csrPem, token, availability: 'active' }
  const tls = { ...joinTlsOptions(rootPem), secureContext }
  const { result } = await callNode(env, address, certificateCall, request, { tls })
  const issued = readIssued(result)
  checkIssued(env, issued, key, rootPem)
  return {
    nodeId: issued.nodeId,
    managers: managersOf(issued, address),
    credentials: { key, certificatePem: issued.certificatePem, rootPem },
  }
}

/** The next certificate. @throws as `join`. */
export async function renew(env: Env, address: HostPort, member: JoinedWorker): Promise<JoinedWorker> {
  const { credentials } = member
  const key = generateKey()
  const tls = clientTlsOptions(credentials)
  const { result } = await callNode(env, address, certificateCall, { csrPem: createCsr(key) }, { tls })
  const issued = readIssued(result)
  checkIssued(env, issued, key, credentials.rootPem)
  return { ...member, credentials: { ...credentials, key, certificatePem: issued.certificatePem } }
}
