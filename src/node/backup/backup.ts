import { certificateIdentity, formatKeyFile, parseKeyFile, type KeyReadWriter } from '../../ca/index.js'
import type { Files, IoEnv } from '../../env/io.js'
import { newId } from '../../env/id.js'
import { latestClusterVersion } from '../../model/cluster/cluster-version.js'
import { epoch } from '../../model/cluster/data-format.js'
import { SwarmError } from '../../model/errors.js'
import { formatTime } from '../../model/text/time.js'
import type { SavedNodeState, SwarmDirectory } from '../membership/state-file.js'
import type { TarFile } from '../../env/tar.js'
import { writeBackup, type BackupManifest } from './format.js'

export interface BackupSource {
  readonly directory: SwarmDirectory
  readonly keys: KeyReadWriter
  readonly state: SavedNodeState
  readonly hostname: string
  /** Writes a consistent snapshot of the database to `path`. It includes all changes made before the call. */
  readonly copyDatabase: (path: string) => Promise<void>
}

export interface Backup {
  readonly manifest: BackupManifest
  /** The tar archive. Read it to the end or call `return()`, which deletes the temporary database copy. */
  readonly content: AsyncGenerator<Buffer>
}

/**
 * Creates a backup from which a manager of the same cluster can be restored on another machine. Objects stay encrypted
 * with the data key. The data key and the node's private key are encrypted with the swarm's unlock key or, without
 * autolock, with `backupKey`.
 * @param ignoresAutolock uses `backupKey` in any case.
 * @throws {SwarmError} InvalidArgument if autolock is off and `backupKey` is undefined.
 */
export async function createBackup(
  env: IoEnv,
  source: BackupSource,
  backupKey: Buffer | undefined,
  ignoresAutolock = false,
): Promise<Backup> {
  const { directory, keys, hostname } = source
  if (keys.unlockKey === undefined && backupKey === undefined) {
    throw new SwarmError(
      'InvalidArgument',
      'this swarm has no unlock key, because autolock is off: send a key to encrypt the backup',
    )
  }
  const { nodeId, clusterId } = certificateIdentity(keys.certificate)
  const ownKey = keys.unlockKey === undefined || ignoresAutolock ? backupKey : undefined
  const copy = directory.backupCopy(newId(env))
  try {
    const certificates = await copyDatabaseWithKeys(env.files, source, copy, ownKey)
    const manifest: BackupManifest = {
      format: 'skep-backup',
      version: epoch,
      clusterVersion: latestClusterVersion,
      createdAt: formatTime(env.nowMs()),
      clusterId,
      nodeId,
      hostname,
      lockedBy: ownKey === undefined ? 'unlockKey' : 'backupKey',
    }
    const { managers: _others, ...state } = source.state
    const files: readonly TarFile[] = [
      {
        name: 'node-state.json',
        content: Buffer.from(JSON.stringify({ ...state, newCluster: true, isFromBackup: true })),
      },
      ...certificates,
      {
        name: 'raft/manager.db',
        content: { sizeBytes: env.files.size(copy) ?? 0, pieces: env.files.stream(copy) },
      },
    ]
    return { manifest, content: removeCopyAtEnd(env.files, copy, writeBackup(manifest, files, env.nowMs())) }
  } catch (error) {
    await env.files.remove(copy)
    throw error
  }
}

async function* removeCopyAtEnd(
  files: Files,
  copy: string,
  content: AsyncGenerator<Buffer>,
): AsyncGenerator<Buffer> {
  try {
    yield* content
  } finally {
    await files.remove(copy)
  }
}

/** Copies the database and returns the matching key files. Retries if the data key rotates during the copy. */
async function copyDatabaseWithKeys(
  files: Files,
  { keys, directory, copyDatabase }: BackupSource,
  copy: string,
  backupKey: Buffer | undefined,
): Promise<readonly TarFile[]> {
  for (;;) {
    const before = listCertificateFiles(files.read(directory.keyFile) ?? '', keys, backupKey)
    const dataKeys = dataKeyIds(keys)
    await files.remove(copy)
    await copyDatabase(copy)
    if (dataKeys === dataKeyIds(keys)) return before
  }
}

function dataKeyIds({ dataKey, pendingDataKey }: KeyReadWriter): string {
  return `${dataKey?.id} ${pendingDataKey?.id}`
}

function listCertificateFiles(
  keyText: string,
  keys: KeyReadWriter,
  backupKey: Buffer | undefined,
): readonly TarFile[] {
  const { credentials, unlockKey } = keys
  const isLockedByUnlockKey = unlockKey !== undefined && backupKey === undefined
  const keyFile = isLockedByUnlockKey ? keyText : relockKeyFile(keyText, unlockKey, backupKey)
  return [
    { name: 'certificates/swarm-root-ca.crt', content: Buffer.from(credentials.rootPem) },
    { name: 'certificates/swarm-node.crt', content: Buffer.from(credentials.certificatePem) },
    { name: 'certificates/swarm-node.key', content: Buffer.from(keyFile) },
  ]
}

/**
 * Encrypts the key file with `key` instead of `unlockKey`. Also resets `kekVersion`, the version of the unlock key that
 * protects the file. After a restore, any unlock key of the cluster then counts as newer than `key`, and replaces it.
 */
function relockKeyFile(keyText: string, unlockKey: Buffer | undefined, key: Buffer | undefined): string {
  const file = parseKeyFile(keyText, unlockKey)
  if ('locked' in file || key === undefined) {
    throw new SwarmError('Unavailable', 'the key file is being locked: try again')
  }
  return formatKeyFile({ ...file, kekVersion: 0 }, key)
}
