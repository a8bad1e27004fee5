import { verify as verifyBytes, type KeyObject } from 'node:crypto'
import { badRequest } from '../model/errors.js'
import { nullValue, oid, sequence, type Asn1 } from './der.js'

/** An X.509 signature algorithm. ECDSA signatures are DER sequences, the format that node:crypto produces. */
export interface SignatureAlgorithm {
  readonly oid: string
  readonly hash: 'sha256' | 'sha384' | 'sha512'
  readonly keyType: 'ec' | 'rsa'
}

const ecdsaSha256: SignatureAlgorithm = { oid: '1.2.840.10045.4.3.2', hash: 'sha256', keyType: 'ec' }
const ecdsaSha384: SignatureAlgorithm = { oid: '1.2.840.10045.4.3.3', hash: 'sha384', keyType: 'ec' }
const ecdsaSha512: SignatureAlgorithm = { oid: '1.2.840.10045.4.3.4', hash: 'sha512', keyType: 'ec' }
const rsaSha256: SignatureAlgorithm = { oid: '1.2.840.113549.1.1.11', hash: 'sha256', keyType: 'rsa' }
const rsaSha384: SignatureAlgorithm = { oid: '1.2.840.113549.1.1.12', hash: 'sha384', keyType: 'rsa' }
const rsaSha512: SignatureAlgorithm = { oid: '1.2.840.113549.1.1.13', hash: 'sha512', keyType: 'rsa' }

const byOid = new Map(
  [ecdsaSha256, ecdsaSha384, ecdsaSha512, rsaSha256, rsaSha384, rsaSha512].map((each) => [each.oid, each]),
)
const byCurve = new Map([
  ['prime256v1', ecdsaSha256],
  ['secp384r1', ecdsaSha384],
  ['secp521r1', ecdsaSha512],
])

/** Looks up an algorithm by OID. Returns undefined for unsupported ones: SHA-1, MD5 and other key types. */
export function algorithmByOid(dotted: string): SignatureAlgorithm | undefined {
  return byOid.get(dotted)
}

/**
 * Chooses the signature algorithm for a key.
 * @throws {SwarmError} InvalidArgument unless the key is RSA with at least 2048 bits, or EC on P-256, P-384 or P-521.
 */
export function algorithmOfKey(key: KeyObject): SignatureAlgorithm {
  const { modulusLength = 0, namedCurve = '' } = key.asymmetricKeyDetails ?? {}
  if (key.asymmetricKeyType === 'rsa') {
    if (modulusLength >= 2048) return rsaSha256
    throw badRequest(`unsupported RSA key size: ${modulusLength} bits, at least 2048 needed`)
  }
  const algorithm = key.asymmetricKeyType === 'ec' ? byCurve.get(namedCurve) : undefined
  if (algorithm !== undefined) return algorithm
  const kind = [key.asymmetricKeyType, namedCurve].filter(Boolean).join(' ')
  throw badRequest(`unsupported key type: ${kind}, RSA or EC on P-256, P-384, P-521 needed`)
}

/** Encodes an X.509 AlgorithmIdentifier. RSA has a NULL parameter; ECDSA has none. */
export function algorithmIdentifier(algorithm: SignatureAlgorithm): Asn1 {
  return algorithm.keyType === 'rsa'
    ? sequence(oid(algorithm.oid), nullValue())
    : sequence(oid(algorithm.oid))
}

/** Verifies the signature of `bytes` with the public `key`. Returns false if the key type does not match. */
export function verify(
  algorithm: SignatureAlgorithm,
  key: KeyObject,
  bytes: Uint8Array,
  signature: Uint8Array,
): boolean {
  return key.asymmetricKeyType === algorithm.keyType && verifyBytes(algorithm.hash, bytes, key, signature)
}
