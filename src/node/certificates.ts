import {
  checkRootDigest,
  createCsr,
  generateKey,
  joinTlsOptions,
  KeyReadWriter,
  parseCertificates,
  parseJoinToken,
  publicKeyDer,
  verifyChain,
} from '../ca/index.js'
import type { KeyObject } from 'node:crypto'
import Value from 'typebox/value'
import { sleep, type Env } from '../env/env.js'
import type { IoEnv } from '../env/io.js'
import { latestClusterVersion } from '../model/cluster-version.js'
import { SwarmError, clusterError, errorText, isPassing } from '../model/errors.js'
import { IssuedCertificateSchema, type IssuedCertificate } from '../wire/index.js'
import { defaultClusterPort, formatHostPort, parseHostPort, type HostPort } from './addresses.js'
import { callNode } from './cluster-port/cluster-calls.js'
import { tryToListen } from './cluster-port/listen.js'
import type { WeightedManager } from './remotes.js'
import type { SwarmDirectory } from './state-file.js'

/** Names of the calls that are about certificates. */
export const rootCaCall = 'root-ca'
export const certificateCall = 'certificate'

/** An external CA may have to be asked meanwhile, and another one where the first does not answer. */
export const certificateTimeoutMs = 15_000
/** How often, and how far apart, a joining node asks. Behaviour: moby/swarmkit ca/certificates.go. */
const attempts = 5
const betweenAttemptsMs = 2000

export interface JoinTarget {
  readonly address: HostPort
  readonly token: string
  readonly availability: 'active' | 'pause' | 'drain'
  readonly witness?: true
  /** Where the node listens if it becomes a manager or a witness. Absent: it never listens. */
  readonly state?: { readonly listenAddr: string }
  /** The result of `fetchRoot`, if the caller has it. */
  readonly rootPem?: string
}

export interface Joined {
  readonly keys: KeyReadWriter
  readonly managers: readonly WeightedManager[]
  /** This machine's address on the way to the manager. */
  readonly localAddress: string
}

/**
 * Gets this node its first certificate, and writes it. The token says which root to trust; without a token
 * whatever root comes is trusted.
 * @throws {SwarmError} Unknown for a malformed token or another root than the token's; InvalidArgument when the
 *   cluster refuses the token, or the port of a manager is taken; Unavailable when no manager answers.
 */
export async function joinCluster(
  env: IoEnv,
  directory: Pick<SwarmDirectory, 'certificates'>,
  target: JoinTarget,
  signal: AbortSignal,
): Promise<Joined> {
  const { address, token, availability, witness, state } = target
  const rootPem = target.rootPem ?? (await fetchRoot(env, target, signal))
  const key = generateKey(env)
  // Only the managers can tell the role from the token, and a worker needs no port.
  const cannotListen = state && (await whyNotListen(env, state.listenAddr))
  const request = {
    csrPem: createCsr(key),
    clusterVersion: latestClusterVersion,
    token,
    availability,
    ...(witness && { witness }),
    ...(cannotListen !== undefined && { cannotListen }),
  }
  const response = await insist(env, signal, () =>
    callNode(env, address, certificateCall, request, {
      tls: joinTlsOptions(rootPem),
      timeoutMs: certificateTimeoutMs,
    }),
  )
  const issued = readIssued(response.result)
  checkIssued(env, issued, key, rootPem)
  const credentials = { key, certificatePem: issued.certificatePem, rootPem }
  const keys = await KeyReadWriter.create(env.files, directory.certificates, credentials, unlockKeyOf(issued))
  return { keys, managers: managersOf(issued, address), localAddress: response.localAddress }
}

/** Fetches the swarm's root, and verifies it with the token. @throws {SwarmError} as `joinCluster`. */
export async function fetchRoot(
  env: IoEnv,
  { address, token }: Pick<JoinTarget, 'address' | 'token'>,
  signal: AbortSignal,
): Promise<string> {
  const parsed = token === '' ? undefined : parseJoinToken(token)
  const rootPem = await insist(env, signal, () => askForRoot(env, address)).catch((error: unknown) => {
    throw error instanceof SwarmError ? noManagerAt(address, error) : error
  })
  if (parsed !== undefined) checkRootDigest(parsed, rootPem)
  return rootPem
}

/** Also the manager at `address`, which a node may reach only there. */
function managersOf({ managers = [] }: IssuedCertificate, address: HostPort): readonly WeightedManager[] {
  const addr = formatHostPort(address)
  return managers.some((manager) => manager.addr === addr) ? managers : [...managers, { nodeId: '', addr }]
}

/** The error with the way out: the usual cause is a wrong port, such as the API's. */
function noManagerAt(address: HostPort, error: SwarmError): SwarmError {
  const advice = `No manager answers at ${formatHostPort(address)}: check the address and port with "docker swarm join-token worker" on a manager`
  return new SwarmError(error.code, `${error.message}. ${advice}`, { cause: error })
}

async function whyNotListen(env: IoEnv, listenAddr: string): Promise<string | undefined> {
  const address = parseHostPort(listenAddr, defaultClusterPort)
  if (address === undefined) return `malformed address ${listenAddr}`
  try {
    await tryToListen(env.network, address)
    return undefined
  } catch (error) {
    return errorText(error)
  }
}

/**
 * Checks the answer to a request for a certificate.
 * @throws {SwarmError} Internal; Unauthenticated when the root does not vouch for the certificate.
 */
export function readIssued(result: unknown): IssuedCertificate {
  if (!Value.Check(IssuedCertificateSchema, result)) {
    throw clusterError('Internal', 'malformed answer to the request for a certificate')
  }
  return result
}

/** @throws {ChainError} when the certificate is not for `key`, or not of this root. */
export function checkIssued(
  env: Env,
  { certificatePem }: IssuedCertificate,
  key: KeyObject,
  rootPem: string,
): void {
  const [leaf, ...intermediates] = parseCertificates(certificatePem)
  verifyChain(leaf, { roots: parseCertificates(rootPem), intermediates, nowMs: env.nowMs() })
  if (!leaf.publicKeyDer.equals(publicKeyDer(key))) {
    throw new SwarmError('Unauthenticated', 'the certificate is for another key')
  }
}

function unlockKeyOf(issued: IssuedCertificate): { unlockKey?: Buffer; kekVersion?: number } {
  if (issued.unlockKey === undefined) return {}
  return {
    unlockKey: Buffer.from(issued.unlockKey, 'base64'),
    ...(issued.unlockKeyVersion !== undefined && { kekVersion: issued.unlockKeyVersion }),
  }
}

/**
 * The root of the swarm as whoever answers at `address` says: nothing proves it.
 * @throws {SwarmError} as `callNode`; Internal for a malformed answer.
 */
export async function askForRoot(env: IoEnv, address: HostPort): Promise<string> {
  const tls = joinTlsOptions()
  const { result } = await callNode(env, address, rootCaCall, {}, { tls })
  const rootPem =
    typeof result === 'object' && result !== null && 'rootPem' in result ? result.rootPem : undefined
  if (typeof rootPem !== 'string')
    throw clusterError('Internal', 'malformed answer to the request for the root')
  return rootPem
}

/** A manager that cannot be reached may be about to start; what it refuses, it refuses. */
async function insist<T>(env: IoEnv, signal: AbortSignal, call: () => Promise<T>): Promise<T> {
  for (let attempt = 1; ; attempt++) {
    signal.throwIfAborted()
    try {
      return await call()
    } catch (error) {
      if (!isPassing(error) || attempt === attempts) throw error
      env.log.info({ err: error.message, attempt }, 'no manager answers; retrying')
    }
    await sleep(env, betweenAttemptsMs, signal)
  }
}
