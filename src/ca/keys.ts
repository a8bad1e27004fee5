import { createECDH, createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import type { Env } from '../env/env.js'
import { SwarmError } from '../model/errors.js'

/** A private key of P-256 is a number below this one. Source: SEC 2, section 2.4.2. */
const groupOrder = Buffer.from('ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551', 'hex')

/**
 * A new P-256 key. Synchronous: it takes a fifth of a millisecond. (RSA would take 100 and is never generated.)
 * `generateKeyPair` is not used on purpose. The object that it returns shares a lock with its job; when the job is
 * collected while another call (`asymmetricKeyDetails`, for one) holds that lock, Node.js 20 waits for itself forever.
 * OpenSSL reads a JWK five times as fast as its own formats.
 */
export function generateKey(env: Pick<Env, 'randomBytes'>): KeyObject {
  const pair = createECDH('prime256v1')
  let secret = env.randomBytes(32)
  while (secret.compare(groupOrder) >= 0) secret = env.randomBytes(32)
  pair.setPrivateKey(secret)
  // 0x04, x, y
  const point = pair.getPublicKey()
  const jwk = {
    kty: 'EC',
    crv: 'P-256',
    x: point.toString('base64url', 1, 33),
    y: point.toString('base64url', 33),
    d: secret.toString('base64url'),
  }
  return createPrivateKey({ key: jwk, format: 'jwk' })
}

/** PKCS#8 in PEM, in clear. For the replicated root key; node keys go to disk by `KeyReadWriter`. */
export function privateKeyPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString()
}

/** @throws {SwarmError} InvalidArgument when it is no private key in clear PEM (PKCS#8, PKCS#1 or SEC1). */
export function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem)
  } catch (error) {
    throw new SwarmError('InvalidArgument', 'malformed private key', { cause: error })
  }
}

/** SubjectPublicKeyInfo of a private or public key. */
export function publicKeyDer(key: KeyObject): Buffer {
  const publicKey = key.type === 'private' ? createPublicKey(key) : key
  return publicKey.export({ type: 'spki', format: 'der' })
}
