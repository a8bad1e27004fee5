import { createCipheriv, createDecipheriv } from 'node:crypto'
import { pooledRandomBytes } from '../random.js'

/** The bytes that encryption adds to a payload: key ID, nonce and authentication tag. */
export const sealOverheadBytes = 1 + 12 + 16

const keyBytes = 32
const nonceBytes = 12
const tagBytes = 16
const empty = new Uint8Array(0)

/** Thrown if a payload cannot be decrypted: the key is wrong, or the bytes have changed. Reveals no content. */
export class SealError extends Error {
  override readonly name = 'SealError'
}

/**
 * Encrypts and authenticates ("seals") payloads with AES-256-GCM before they go to disk. Format: key ID (1 byte), nonce
 * (12), ciphertext, tag (16). The key ID lets old and new keys coexist during a rotation. Random nonces allow 2^32
 * payloads per key before a rotation is due.
 */
export class Sealer {
  readonly #keys = new Map<number, Uint8Array>()
  #currentKeyId: number

  /**
   * @param keys 32-byte keys by ID (0 to 255).
   * @param currentKeyId the key that encrypts new payloads.
   * @throws {RangeError} if a key length or an ID is invalid.
   */
  constructor(keys: ReadonlyMap<number, Uint8Array>, currentKeyId: number) {
    for (const [id, key] of keys) this.#add(id, key)
    if (!keys.has(currentKeyId)) throw new RangeError('the current data key is missing')
    this.#currentKeyId = currentKeyId
  }

  static of(key: Uint8Array, keyId = 1): Sealer {
    return new Sealer(new Map([[keyId, key]]), keyId)
  }

  /** The ID of the key that encrypts new payloads. Rows with another key ID still await re-encryption. */
  get currentKeyId(): number {
    return this.#currentKeyId
  }

  /** Encrypts with `key` from now on. Old keys still decrypt. @throws {RangeError} for an invalid key or ID. */
  rotateTo(keyId: number, key: Uint8Array): void {
    this.#add(keyId, key)
    this.#currentKeyId = keyId
  }

  /** Discards the old keys. Call it once nothing is encrypted with them. */
  forgetFormer(): void {
    for (const id of this.#keys.keys()) if (id !== this.#currentKeyId) this.#keys.delete(id)
  }

  /**
   * Encrypts a payload with the current key.
   * @param context names the payload's location, such as `entry/7/3`. It is authenticated but not stored, so a payload
   * that is moved to another row fails to decrypt.
   */
  seal(plain: Uint8Array, context: string | Uint8Array = empty): Uint8Array {
    const nonce = pooledRandomBytes(nonceBytes)
    const cipher = createCipheriv('aes-256-gcm', this.#key(this.#currentKeyId), nonce)
    cipher.setAAD(toBytes(context))
    const sealed = new Uint8Array(plain.byteLength + sealOverheadBytes)
    sealed[0] = this.#currentKeyId
    sealed.set(nonce, 1)
    sealed.set(cipher.update(plain), 1 + nonceBytes)
    cipher.final()
    sealed.set(cipher.getAuthTag(), sealed.byteLength - tagBytes)
    return sealed
  }

  /** Decrypts a payload. @throws {SealError} on an unknown key ID, a wrong key or context, or changed bytes. */
  open(sealed: Uint8Array, context: string | Uint8Array = empty): Uint8Array {
    if (sealed.byteLength < sealOverheadBytes) throw new SealError('sealed payload is too short')
    const decipher = createDecipheriv(
      'aes-256-gcm',
      this.#key(sealed[0] ?? -1),
      sealed.subarray(1, 1 + nonceBytes),
      { authTagLength: tagBytes },
    )
    decipher.setAAD(toBytes(context))
    decipher.setAuthTag(sealed.subarray(sealed.byteLength - tagBytes))
    const plain = decipher.update(sealed.subarray(1 + nonceBytes, sealed.byteLength - tagBytes))
    try {
      decipher.final()
    } catch (error) {
      throw new SealError('sealed payload does not match its key: wrong data key, or damaged', {
        cause: error,
      })
    }
    return plain
  }

  #add(id: number, key: Uint8Array): void {
    if (!Number.isInteger(id) || id < 0 || id > 255) throw new RangeError('key id must be 0 to 255')
    if (key.byteLength !== keyBytes) throw new RangeError('a data key has 32 bytes')
    this.#keys.set(id, key)
  }

  #key(keyId: number): Uint8Array {
    const key = this.#keys.get(keyId)
    if (key === undefined) throw new SealError(`payload was sealed with data key ${keyId}, which is unknown`)
    return key
  }
}

function toBytes(context: string | Uint8Array): Uint8Array {
  return typeof context === 'string' ? Buffer.from(context) : context
}
