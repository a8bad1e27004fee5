import { dirname, join } from 'node:path'
import type { Files } from '../../env/io.js'
import { SwarmError } from '../../model/errors.js'
import type { SwarmDirectory } from '../membership/state-file.js'
import { readBackup, type BackupManifest } from './format.js'

const fileNames: readonly string[] = [
  'node-state.json',
  'certificates/swarm-root-ca.crt',
  'certificates/swarm-node.crt',
  'certificates/swarm-node.key',
  'raft/manager.db',
]

/**
 * Unpacks a backup into an empty swarm directory. The caller must have marked the directory as incomplete, so that the
 * next start deletes the files of an interrupted restore.
 * @throws {SwarmError} InvalidArgument if the archive is not a backup or is incomplete.
 */
export async function unpackBackup(
  files: Files,
  directory: SwarmDirectory,
  archive: AsyncIterable<Uint8Array>,
): Promise<BackupManifest> {
  const missing = new Set(fileNames)
  const manifest = await readBackup(
    archive,
    () => undefined,
    async (name, content) => {
      if (!missing.delete(name)) throw missingFileError(name)
      const path = join(directory.path, name)
      await files.write(path, content, name.endsWith('.crt') ? 0o644 : 0o600)
      await files.syncDirectory(dirname(path))
    },
  )
  for (const name of missing) throw missingFileError(name)
  return manifest
}

function missingFileError(name: string): SwarmError {
  return new SwarmError(
    'InvalidArgument',
    `this backup cannot be used: it should hold each of ${fileNames.join(', ')} once; see ${name}`,
  )
}
