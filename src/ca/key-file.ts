import { createPrivateKey, type KeyObject } from 'node:crypto'
import { Sealer, SealError } from '../env/db/seal.js'
import { formatPem, parsePem, type PemBlock } from './pem.js'
import { unlockKeyBytes } from './unlock-key.js'

/** A key that encrypts Raft entries and objects on this manager's disk. */
export interface DataKey {
  /**
   * A number from 1 to 255 that is stored with everything this key encrypts, so that two keys can coexist during a
   * rotation.
   */
  readonly id: number
  /** The AES-256 key, 32 bytes. */
  readonly key: Buffer
}

/** The contents of `swarm-node.key`. */
export interface KeyFile {
  readonly key: KeyObject
  /** Absent on workers, which have no Raft data. */
  readonly dataKey?: DataKey
  /** Set during a key rotation. Encrypts new payloads, and replaces `dataKey` once nothing uses the old key. */
  readonly pendingDataKey?: DataKey
  /**
   * True if the data key is due to be rotated, for example because it was stored unencrypted until autolock was
   * enabled.
   */
  readonly dataKeyNeedsRotation: boolean
  /**
   * The version of the cluster object that had the unlock key of this file. KEK (key encryption key) is Docker's name
   * for the unlock key.
   */
  readonly kekVersion: number
}

/** Why a locked key file could not be opened. */
export type Locked = { readonly locked: 'keyNeeded' | 'wrongKey' }

const header = {
  dataKey: 'raft-dek',
  pendingDataKey: 'raft-dek-pending',
  dataKeyNeedsRotation: 'raft-dek-needs-rotation',
  kekVersion: 'kek-version',
} as const
const clearLabel = 'PRIVATE KEY'
const lockedLabel = 'ENCRYPTED PRIVATE KEY'

/**
 * Formats the key file as PKCS#8 in PEM, with the data keys in the PEM headers. It is a single file, so that one rename
 * replaces all keys atomically.
 *
 * With an unlock key, the private key is encrypted with PBES2 (AES-256-CBC, PBKDF2 with HMAC-SHA-256). The passphrase
 * is the unlock key in base64, so `openssl pkey -passin` can open the file. OpenSSL's 2048 rounds are enough, because
 * 32 random bytes need no key stretching. The data keys are encrypted with AES-256-GCM.
 */
export function formatKeyFile(file: KeyFile, unlockKey: Buffer | undefined): string {
  const headers = new Map<string, string>([[header.kekVersion, String(file.kekVersion)]])
  const addKey = (name: string, dataKey: DataKey | undefined) => {
    if (dataKey === undefined) return
    const bytes = unlockKey === undefined ? dataKey.key : Sealer.of(unlockKey).seal(dataKey.key, name)
    headers.set(name, `${dataKey.id} ${Buffer.from(bytes).toString('base64')}`)
  }
  addKey(header.dataKey, file.dataKey)
  addKey(header.pendingDataKey, file.pendingDataKey)
  if (file.dataKeyNeedsRotation) headers.set(header.dataKeyNeedsRotation, 'true')
  if (unlockKey === undefined) {
    return formatPem(clearLabel, file.key.export({ type: 'pkcs8', format: 'der' }), headers)
  }
  const passphrase = derivePassphrase(unlockKey)
  const der = file.key.export({ type: 'pkcs8', format: 'der', cipher: 'aes-256-cbc', passphrase })
  return formatPem(lockedLabel, der, headers)
}

/**
 * Parses a key file. `unlockKey` is ignored if the file is not encrypted.
 * @throws {Error} if the file is corrupt.
 */
export function parseKeyFile(text: string, unlockKey: Buffer | undefined): KeyFile | Locked {
  const block = parsePem(text).find(({ label }) => label === clearLabel || label === lockedLabel)
  if (block === undefined) throw new Error('no private key in the file')
  if (block.label === clearLabel) return readBlock(block, undefined)
  if (unlockKey === undefined) return { locked: 'keyNeeded' }
  if (unlockKey.length !== unlockKeyBytes) return { locked: 'wrongKey' }
  try {
    return readBlock(block, unlockKey)
  } catch (error) {
    if (error instanceof SealError || isOpenSslError(error)) return { locked: 'wrongKey' }
    throw error
  }
}

function readBlock({ der, headers }: PemBlock, unlockKey: Buffer | undefined): KeyFile {
  const key = createPrivateKey({
    key: der,
    format: 'der',
    type: 'pkcs8',
    ...(unlockKey !== undefined && { passphrase: derivePassphrase(unlockKey) }),
  })
  const readKey = (name: string): DataKey | undefined => {
    const value = headers.get(name)
    if (value === undefined) return undefined
    const [id = '', base64 = ''] = value.split(' ')
    const bytes = Buffer.from(base64, 'base64')
    return { id: Number(id), key: unlockKey === undefined ? bytes : open(unlockKey, bytes, name) }
  }
  const dataKey = readKey(header.dataKey)
  const pendingDataKey = readKey(header.pendingDataKey)
  return {
    key,
    ...(dataKey !== undefined && { dataKey }),
    ...(pendingDataKey !== undefined && { pendingDataKey }),
    dataKeyNeedsRotation: headers.get(header.dataKeyNeedsRotation) === 'true',
    kekVersion: Number(headers.get(header.kekVersion) ?? 0),
  }
}

function open(unlockKey: Buffer, sealed: Buffer, name: string): Buffer {
  return Buffer.from(Sealer.of(unlockKey).open(sealed, name))
}

function derivePassphrase(unlockKey: Buffer): string {
  return unlockKey.toString('base64').replace(/=+$/, '')
}

/** A wrong passphrase makes OpenSSL fail, either while it decrypts or while it parses the resulting garbage. */
function isOpenSslError(error: unknown): boolean {
  return error instanceof Error && 'code' in error && String(error.code).startsWith('ERR_OSSL')
}
