import { createPublicKey, type KeyObject } from 'node:crypto'
import { badRequest, type SwarmError } from '../model/errors.js'
import { algorithmByOid, algorithmOfKey, verify } from './algorithms.js'
import type { Certificate } from './certificate.js'
import {
  decodeBits,
  children,
  explicit,
  fromDer,
  oid,
  decodeOid,
  sequence,
  set,
  toDer,
  unsignedInteger,
  type Asn1,
} from './der.js'
import { altNames, distinguishedName, signedDer } from './issue.js'
import { publicKeyDer } from './keys.js'
import { formatPem, parsePem } from './pem.js'

const requestLabel = 'CERTIFICATE REQUEST'

/** Creates a PKCS#10 request in PEM. Its subject is empty, because the CA uses only the public key. */
export function createCsr(key: KeyObject): string {
  return formatPem(requestLabel, signedRequest(key, distinguishedName({}), []))
}

const extensionRequestOid = '1.2.840.113549.1.9.14'

/** Creates a PKCS#10 request in DER for the certificate of a web server. */
export function createHostCsr(key: KeyObject, host: string): Buffer {
  return signedRequest(key, distinguishedName({}), [altNames([host])])
}

/** Creates a PKCS#10 request in PEM with the same subject, key and extensions as `certificate`. */
export function createRootCsr(certificate: Certificate, key: KeyObject): string {
  return formatPem(requestLabel, signedRequest(key, fromDer(certificate.subjectDer), certificate.extensions))
}

function signedRequest(key: KeyObject, subject: Asn1, extensions: readonly Asn1[]): Buffer {
  const wanted = sequence(oid(extensionRequestOid), set(sequence(...extensions)))
  return signedDer(algorithmOfKey(key), key, [
    unsignedInteger(Buffer.of(0)),
    subject,
    fromDer(publicKeyDer(key)),
    extensions.length === 0 ? explicit(0) : explicit(0, wanted),
  ])
}

/**
 * Verifies the signature of a certificate request and returns its public key. Ignores the subject, names and extensions
 * of the request.
 * @returns the SubjectPublicKeyInfo: RSA with at least 2048 bits, or EC on P-256, P-384 or P-521.
 * @throws {SwarmError} InvalidArgument if the request is malformed, or has a bad signature or a weak key.
 */
export function parseCsr(pem: string): Buffer {
  const block = parsePem(pem).find(({ label }) => label === requestLabel || label === `NEW ${requestLabel}`)
  if (block === undefined) throw invalid('not in PEM form')
  const { body, keyDer, algorithmOid, signature } = readCsr(block.der)
  const key = readKey(keyDer)
  algorithmOfKey(key)
  const algorithm = algorithmByOid(algorithmOid)
  if (algorithm === undefined || !verify(algorithm, key, body, signature)) throw invalid('wrong signature')
  return keyDer
}

function readCsr(der: Buffer): { body: Buffer; keyDer: Buffer; algorithmOid: string; signature: Buffer } {
  try {
    const [info, algorithm, signature] = children(fromDer(der))
    const [, , key] = children(info)
    if (info === undefined || key === undefined) throw invalid('a field is missing')
    return {
      body: toDer(info),
      keyDer: toDer(key),
      algorithmOid: decodeOid(children(algorithm)[0]),
      signature: decodeBits(signature),
    }
  } catch (error) {
    throw invalid('malformed', error)
  }
}

function readKey(der: Buffer): KeyObject {
  try {
    return createPublicKey({ key: der, format: 'der', type: 'spki' })
  } catch (error) {
    throw invalid('unreadable key', error)
  }
}

function invalid(why: string, cause?: unknown): SwarmError {
  return badRequest(`invalid certificate signing request: ${why}`, cause)
}
