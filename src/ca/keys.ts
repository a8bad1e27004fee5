import { createECDH, createHash, createPrivateKey, createPublicKey, type KeyObject } from 'node:crypto'
import type { Env } from '../env/env.js'
import { badRequest } from '../model/errors.js'

/** A P-256 private key must be smaller than this number. Source: SEC 2, section 2.4.2. */
const groupOrder = Buffer.from('ffffffff00000000ffffffffffffffffbce6faada7179e84f3b9cac2fc632551', 'hex')

/**
 * Generates a P-256 key synchronously, in about 0.2 ms. (An RSA key would take 100 ms; Skep never generates one.)
 *
 * Avoids `generateKeyPair`, whose key object shares a lock with the generation job. If the job is garbage-collected
 * while another call (such as `asymmetricKeyDetails`) holds that lock, Node.js 20 deadlocks. The key is imported as a
 * JWK, which OpenSSL reads five times as fast as its own formats.
 */
export function generateKey(env: Pick<Env, 'randomBytes'>): KeyObject {
  const pair = createECDH('prime256v1')
  let secret = env.randomBytes(32)
  while (secret.compare(groupOrder) >= 0) secret = env.randomBytes(32)
  pair.setPrivateKey(secret)
  // The uncompressed point: 0x04, then x, then y.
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

/** Exports a key as unencrypted PKCS#8 in PEM. To store a node's key on disk, use `KeyReadWriter` instead. */
export function privateKeyPem(key: KeyObject): string {
  return key.export({ type: 'pkcs8', format: 'pem' }).toString()
}

/** @throws {SwarmError} InvalidArgument unless `pem` is an unencrypted private key (PKCS#8, PKCS#1 or SEC1). */
export function parsePrivateKey(pem: string): KeyObject {
  try {
    return createPrivateKey(pem)
  } catch (error) {
    throw badRequest('malformed private key', error)
  }
}

/** SubjectPublicKeyInfo of a private or public key. */
export function publicKeyDer(key: KeyObject): Buffer {
  const publicKey = key.type === 'private' ? createPublicKey(key) : key
  return publicKey.export({ type: 'spki', format: 'der' })
}

/** Identifies a public key by the SHA-256 of its SubjectPublicKeyInfo, in hex. */
export function computeFingerprint(spki: Uint8Array): string {
  return createHash('sha256').update(spki).digest('hex')
}
