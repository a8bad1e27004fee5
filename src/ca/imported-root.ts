import type { KeyObject } from 'node:crypto'
import { badRequest } from '../model/errors.js'
import { formatTime } from '../model/text/time.js'
import { parseCertificates, type Certificate } from './certificate.js'
import { parsePrivateKey, publicKeyDer } from './keys.js'

/** Go's names for the signature algorithms that are not accepted. */
const refusedAlgorithms: Readonly<Record<string, string>> = {
  '1.2.840.113549.1.1.2': 'MD2-RSA',
  '1.2.840.113549.1.1.4': 'MD5-RSA',
  '1.2.840.113549.1.1.5': 'SHA1-RSA',
  '1.2.840.113549.1.1.10': 'RSAPSS',
  '1.2.840.10045.4.1': 'ECDSA-SHA1',
  '1.3.101.112': 'Ed25519',
}
const acceptedCurves: readonly string[] = ['prime256v1', 'secp384r1', 'secp521r1']

/**
 * Validates a root CA that the user supplies. It may be an intermediate CA.
 * @param certPem the output of `normalizePem`.
 * @param keyPem undefined if an external CA holds the key.
 * @returns the parsed certificates.
 * @throws {SwarmError} InvalidArgument.
 * Behaviour and texts: moby/swarmkit ca/certificates.go, NewRootCA.
 */
export function checkImportedRoot(
  nowMs: number,
  certPem: string,
  keyPem: string | undefined,
): readonly [Certificate, ...Certificate[]] {
  const certificates = parseRoot(certPem)
  for (const certificate of certificates) {
    if (certificate.signatureAlgorithm === undefined) {
      const { signatureAlgorithmOid: dotted } = certificate
      throw badRequest(`unsupported signature algorithm: ${refusedAlgorithms[dotted] ?? dotted}`)
    }
    checkDates(nowMs, certificate)
  }
  const [certificate] = certificates
  checkKeyParameters(certificate.publicKey)
  if (keyPem !== undefined && !publicKeyDer(parseKey(keyPem)).equals(certificate.publicKeyDer)) {
    throw badRequest('certificate key mismatch')
  }
  return certificates
}

function checkDates(nowMs: number, { notBeforeMs, notAfterMs }: Certificate): void {
  if (notBeforeMs <= nowMs && nowMs <= notAfterMs) return
  const [word, limitMs] = nowMs < notBeforeMs ? ['before', notBeforeMs] : ['after', notAfterMs]
  const times = `current time ${formatTime(nowMs)} is ${word} ${formatTime(limitMs)}`
  throw badRequest(
    `error while validating Root CA Certificate: x509: certificate has expired or is not yet valid: ${times}`,
  )
}

function parseRoot(certPem: string): readonly [Certificate, ...Certificate[]] {
  try {
    const certificates = parseCertificates(certPem)
    // Keys are decoded lazily. Access them here, so that a malformed key fails now.
    if (!certificates.every(({ publicKey }) => publicKey.type === 'public')) throw new Error('no public key')
    return certificates
  } catch (error) {
    throw badRequest(
      'invalid root certificates: {"code":1003,"message":"Failed to parse certificate"}',
      error,
    )
  }
}

function parseKey(keyPem: string): KeyObject {
  try {
    return parsePrivateKey(keyPem)
  } catch (error) {
    const isPem = keyPem.includes('-----BEGIN ')
    const reason = isPem
      ? '{"code":2003,"message":"Failed to parse private key"}'
      : '{"code":2002,"message":"Failed to decode private key"}'
    throw badRequest(`malformed private key: ${reason}`, error)
  }
}

function checkKeyParameters({ asymmetricKeyType, asymmetricKeyDetails }: KeyObject): void {
  const { modulusLength = 0, namedCurve = '' } = asymmetricKeyDetails ?? {}
  if (asymmetricKeyType === 'rsa') {
    if (modulusLength < 2048) throw badRequest('unsupported RSA key parameters')
  } else if (asymmetricKeyType === 'ec') {
    if (!acceptedCurves.includes(namedCurve)) throw badRequest('unsupported ECDSA key parameters')
  } else {
    throw badRequest('unknown or unsupported certificate public key algorithm')
  }
}
