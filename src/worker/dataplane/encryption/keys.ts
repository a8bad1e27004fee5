import { createPrivateKey, createPublicKey } from 'node:crypto'
import type { Env } from '../../../env/env.js'

/** A WireGuard key pair in base64. The private key is passed only to the device, never to disk or to other nodes. */
export interface KeyPair {
  readonly privateKey: string
  readonly publicKey: string
}

/** The PKCS #8 header that precedes the 32 bytes of an X25519 key (RFC 8410). */
const pkcs8Header = Buffer.from('302e020100300506032b656e04220420', 'hex')
const keyLength = 32

export function newKeyPair(env: Pick<Env, 'randomBytes'>): KeyPair {
  const key = env.randomBytes(keyLength)
  // Clamps the key as WireGuard does (RFC 7748, section 5), so that the device reports back the same key.
  key.writeUInt8(key.readUInt8(0) & 0xf8, 0)
  key.writeUInt8((key.readUInt8(31) & 0x7f) | 0x40, 31)
  return keyPairOf(key.toString('base64'))
}

export function keyPairOf(privateKey: string): KeyPair {
  const der = Buffer.concat([pkcs8Header, Buffer.from(privateKey, 'base64')])
  const publicDer = createPublicKey(createPrivateKey({ key: der, format: 'der', type: 'pkcs8' })).export({
    format: 'der',
    type: 'spki',
  })
  return { privateKey, publicKey: publicDer.subarray(-keyLength).toString('base64') }
}
