import type { KeyObject } from 'node:crypto'
import { join } from 'node:path'
import type { Env } from '../env/env.js'
import { replaceFile, type Files } from '../env/io.js'
import { SerialQueue } from '../env/serial-queue.js'
import { parseCertificate, type Certificate } from './certificate.js'
import { formatKeyFile, parseKeyFile, type DataKey, type KeyFile } from './key-file.js'
import { publicKeyDer } from './keys.js'

/** A node's certificate, key and trusted root. */
export interface NodeCredentials {
  readonly key: KeyObject
  /** The certificate chain: the leaf first, then the intermediates. */
  readonly certificatePem: string
  /** The root bundle that this node trusts, byte for byte as the cluster distributed it. */
  readonly rootPem: string
}

/**
 * The result of loading a node's key files.
 * - `missing`: a file does not exist, so the node is not in a swarm.
 * - `locked`: the key file is encrypted, and no unlock key was given.
 * - `wrongKey`: the given unlock key does not decrypt the file.
 */
export type LoadOutcome =
  | { readonly state: 'missing'; readonly path: string }
  | { readonly state: 'locked' }
  | { readonly state: 'wrongKey' }
  | { readonly state: 'loaded'; readonly keys: KeyReadWriter }

/**
 * The result of `setUnlockKey`. `locked` means that the key file was unencrypted until now, so the data key needs
 * to be rotated. The `onLocked` listeners take care of that.
 */
export type UnlockKeyChange = 'unchanged' | 'changed' | 'locked'

const dataKeyBytes = 32

/**
 * Stores a node's certificate, key and data keys on disk, and keeps a copy in memory. Writes run one at a time. Each is
 * atomic, and is durable when its promise resolves.
 *
 * Files: `swarm-root-ca.crt` and `swarm-node.crt` (0644), `swarm-node.key` (0600). The key and the certificate cannot
 * be replaced in one step, so a renewal first writes the certificate to a temporary file. If `load` finds that key and
 * certificate do not match, it completes the renewal from that file.
 * Behaviour: moby/swarmkit ca/keyreadwriter.go.
 */
export class KeyReadWriter {
  readonly #files: Files
  readonly #directory: string
  #file: KeyFile
  #unlockKey: Buffer | undefined
  #certificatePem: string
  #certificate: Certificate
  #rootPem: string
  readonly #writes = new SerialQueue()
  readonly #lockListeners = new Set<() => void>()

  private constructor(
    files: Files,
    directory: string,
    file: KeyFile,
    unlockKey: Buffer | undefined,
    certificatePem: string,
    rootPem: string,
  ) {
    this.#files = files
    this.#directory = directory
    this.#file = file
    this.#unlockKey = unlockKey
    this.#certificatePem = certificatePem
    this.#certificate = parseCertificate(certificatePem)
    this.#rootPem = rootPem
  }

  /** Reads the key files in `directory`. @throws {Error} if they are corrupt, or do not match each other. */
  static async load(files: Files, directory: string, unlockKey?: Buffer): Promise<LoadOutcome> {
    const { key, certificate, root, pendingCertificate } = paths(directory)
    const [keyText, certificatePem, rootPem, pendingPem] = [key, certificate, root, pendingCertificate].map(
      (path) => files.read(path),
    )
    if (keyText === undefined) return { state: 'missing', path: key }
    if (rootPem === undefined) return { state: 'missing', path: root }
    if ((certificatePem ?? pendingPem) === undefined) return { state: 'missing', path: certificate }
    const file = parseKeyFile(keyText, unlockKey)
    if ('locked' in file) return { state: file.locked === 'keyNeeded' ? 'locked' : 'wrongKey' }
    const usedKey = keyText.includes('ENCRYPTED') ? unlockKey : undefined
    const pem = [certificatePem, pendingPem].find((pem) => pem !== undefined && belongsTo(pem, file.key))
    if (pem === undefined) throw new Error(`certificate and key in ${directory} do not belong together`)
    if (pem !== certificatePem) {
      await files.rename(pendingCertificate, certificate)
      await files.syncDirectory(directory)
    }
    return { state: 'loaded', keys: new KeyReadWriter(files, directory, file, usedKey, pem, rootPem) }
  }

  /**
   * Writes the files of a node that has just received its first certificate for a cluster.
   * @param options.unlockKey encrypts the key file from the first write on. For managers of autolocked clusters.
   */
  static async create(
    files: Files,
    directory: string,
    credentials: NodeCredentials,
    options: { readonly unlockKey?: Buffer; readonly kekVersion?: number } = {},
  ): Promise<KeyReadWriter> {
    const { key, certificatePem, rootPem } = credentials
    const file: KeyFile = { key, dataKeyNeedsRotation: false, kekVersion: options.kekVersion ?? 0 }
    files.makeDirectory(directory)
    const keys = new KeyReadWriter(files, directory, file, options.unlockKey, certificatePem, rootPem)
    await keys.saveRoot(rootPem)
    await keys.saveCertificate(key, certificatePem)
    return keys
  }

  get credentials(): NodeCredentials {
    return { key: this.#file.key, certificatePem: this.#certificatePem, rootPem: this.#rootPem }
  }

  /** The node's own certificate, without intermediates. */
  get certificate(): Certificate {
    return this.#certificate
  }

  /** The key that encrypts the key file, or undefined if the file is not locked. */
  get unlockKey(): Buffer | undefined {
    return this.#unlockKey
  }

  get kekVersion(): number {
    return this.#file.kekVersion
  }

  /** The current data key. During a rotation, it is the old key. Undefined on workers. */
  get dataKey(): DataKey | undefined {
    return this.#file.dataKey
  }

  /** The new data key during a rotation. All new data is encrypted with it. */
  get pendingDataKey(): DataKey | undefined {
    return this.#file.pendingDataKey
  }

  get dataKeyNeedsRotation(): boolean {
    return this.#file.dataKeyNeedsRotation
  }

  /** Saves a renewed certificate and its key. Keeps the data keys. */
  saveCertificate(key: KeyObject, certificatePem: string): Promise<void> {
    return this.#writes.run(async () => {
      const certificate = parseCertificate(certificatePem)
      if (!belongsTo(certificatePem, key)) throw new Error('certificate and key do not belong together')
      const { pendingCertificate, certificate: path } = paths(this.#directory)
      await this.#files.write(pendingCertificate, certificatePem, 0o644)
      await this.#writeKey({ ...this.#file, key }, this.#unlockKey)
      await this.#files.rename(pendingCertificate, path)
      await this.#files.syncDirectory(this.#directory)
      this.#certificatePem = certificatePem
      this.#certificate = certificate
    })
  }

  /** Replaces the trusted root bundle. Stores it byte for byte. */
  saveRoot(rootPem: string): Promise<void> {
    return this.#writes.run(async () => {
      await replaceFile(this.#files, paths(this.#directory).root, rootPem, 0o644)
      this.#rootPem = rootPem
    })
  }

  /**
   * Re-encrypts the key file with the cluster's unlock key. Ignores a version that is not newer than the file's, so
   * that a lagging node cannot bring back an old key.
   * @param unlockKey undefined turns autolock off.
   * @param version the version of the cluster object that holds this key.
   */
  setUnlockKey(unlockKey: Buffer | undefined, version: number): Promise<UnlockKeyChange> {
    return this.#writes.run(async () => {
      if (version <= this.#file.kekVersion || sameKey(unlockKey, this.#unlockKey)) return 'unchanged'
      const change = this.#unlockKey === undefined ? 'locked' : 'changed'
      const wasInClear = change === 'locked' && this.#file.dataKey !== undefined
      const dataKeyNeedsRotation = wasInClear || this.#file.dataKeyNeedsRotation
      await this.#writeKey({ ...this.#file, kekVersion: version, dataKeyNeedsRotation }, unlockKey)
      if (change === 'locked') for (const listener of this.#lockListeners) listener()
      return change
    })
  }

  /**
   * Calls `listener` when the key file goes from unencrypted to encrypted. The keys in the file should then be rotated,
   * because someone may have read them while they were in plain text.
   * @returns a function that removes the listener.
   */
  onLocked(listener: () => void): () => void {
    this.#lockListeners.add(listener)
    return () => this.#lockListeners.delete(listener)
  }

  /** Creates a manager's first data key. @throws {Error} if a data key already exists. */
  createDataKey(env: Env): Promise<DataKey> {
    return this.#writes.run(async () => {
      if (this.#file.dataKey !== undefined) throw new Error('this node has a data key already')
      const dataKey = { id: 1, key: env.randomBytes(dataKeyBytes) }
      await this.#writeKey({ ...this.#file, dataKey }, this.#unlockKey)
      return dataKey
    })
  }

  /**
   * Starts a rotation of the data key, and returns the key that encrypts all new data. If a rotation is already
   * running, this only records that another one is needed, and returns the pending key.
   */
  rotateDataKey(env: Env): Promise<DataKey> {
    return this.#writes.run(async () => {
      const { dataKey, pendingDataKey } = this.#file
      if (dataKey === undefined) throw new Error('this node has no data key')
      if (pendingDataKey !== undefined) {
        await this.#writeKey({ ...this.#file, dataKeyNeedsRotation: true }, this.#unlockKey)
        return pendingDataKey
      }
      const pending = { id: (dataKey.id % 255) + 1, key: env.randomBytes(dataKeyBytes) }
      await this.#writeKey(
        { ...this.#file, pendingDataKey: pending, dataKeyNeedsRotation: false },
        this.#unlockKey,
      )
      return pending
    })
  }

  /**
   * Completes a data key rotation by making the pending key the current one. Call it once no data is encrypted with the
   * old key. Returns whether another rotation is needed.
   */
  promoteDataKey(): Promise<boolean> {
    return this.#writes.run(async () => {
      const { pendingDataKey, ...rest } = this.#file
      if (pendingDataKey === undefined) throw new Error('no rotation of the data key is running')
      await this.#writeKey({ ...rest, dataKey: pendingDataKey }, this.#unlockKey)
      return rest.dataKeyNeedsRotation
    })
  }

  /** Deletes the data keys and unlocks the key file. Call it after a demoted node has deleted its Raft data. */
  dropDataKeys(): Promise<void> {
    return this.#writes.run(async () => {
      // Reset the unlock key's version (`kekVersion`), so that the same key is accepted again if this node is promoted.
      await this.#writeKey({ key: this.#file.key, kekVersion: 0, dataKeyNeedsRotation: false }, undefined)
    })
  }

  async #writeKey(file: KeyFile, unlockKey: Buffer | undefined): Promise<void> {
    await replaceFile(this.#files, paths(this.#directory).key, formatKeyFile(file, unlockKey), 0o600)
    this.#file = file
    this.#unlockKey = unlockKey
  }
}

function paths(directory: string) {
  return {
    root: join(directory, 'swarm-root-ca.crt'),
    certificate: join(directory, 'swarm-node.crt'),
    pendingCertificate: join(directory, '.swarm-node.crt'),
    key: join(directory, 'swarm-node.key'),
  }
}

function belongsTo(certificatePem: string, key: KeyObject): boolean {
  return parseCertificate(certificatePem).publicKeyDer.equals(publicKeyDer(key))
}

function sameKey(a: Buffer | undefined, b: Buffer | undefined): boolean {
  return a === undefined || b === undefined ? a === b : a.equals(b)
}
