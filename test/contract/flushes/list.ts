// Each flush in `src`, with a way to weaken it, and the test in this directory that must then fail.

/** `test` is a file in this directory, and the beginning of a test's name. By default, `weakened` does nothing. */
type Flush = readonly [code: string, test: `${string}: ${string}`, weakened?: string]

const [log, vote] = ['raft: the Raft log', "raft: a witness's vote"] as const
const installation = 'volumes: each step of an installation'

/** By path below `src`. Each `code` occurs once in its file. */
export const flushes: Readonly<Record<string, readonly Flush[]>> = {
  'env/db/connection.ts': [
    ['synchronous = FULL', log, 'synchronous = OFF'],
    ['synchronous = FULL', log, 'synchronous = NORMAL'],
    ['synchronous = FULL', 'raft: a checkpoint', 'synchronous = OFF'],
    ['fsyncSync(directory)', 'raft: a new database'],
  ],
  'env/system-files.ts': [
    ['file.sync()', vote],
    ['directory.sync()', vote],
  ],
  'env/io.ts': [['files.syncDirectory(dirname(path))', vote]],
  'node/roles/witness-directory.ts': [['this.#files.syncDirectory(this.path)', vote]],
  'node/membership/state-file.ts': [
    ['Path)\n    await this.#files.syncDirectory(this.path)', 'node: a restored swarm', 'Path)'],
    ['0o600)\n    await this.#files.syncDirectory(this.path)', 'node: a restored swarm', '0o600)'],
  ],
  'node/backup/restore.ts': [['files.syncDirectory(dirname(path))', 'node: a restored swarm']],
  'ca/key-read-writer.ts': [
    ['files.syncDirectory(directory)', 'node: a renewed certificate'],
    ['this.#files.syncDirectory(this.#directory)', 'node: a renewed certificate'],
  ],
  'cli/key-file.ts': [
    ['flush: true', 'node: a new key file', 'flush: false'],
    ['systemFiles.syncDirectory(dirname(path))', 'node: a new key file'],
  ],
  'features/backups/cli/file.ts': [
    ['flush: true', 'node: a backup in a file', 'flush: false'],
    ['systemFiles.syncDirectory(dirname(output))', 'node: a backup in a file'],
  ],
  'migrate/json-file.ts': [['files.syncDirectory(dirname(dirname(path)))', 'node: a migration']],
  'migrate/host/directories.ts': [['this.#files.syncDirectory(dirname(path))', 'node: a migration']],
  'worker/data/marker-attribute.ts': [['systemFiles.syncDirectory(directory)', 'volumes: a marker']],
  'worker/transfer/archive/unpack.ts': [['syncFileSystem(parent)', 'volumes: a moved copy']],
  'worker/transfer/archive/syscalls.ts': [["'syncfs'", 'volumes: a moved copy', "'fsync'"]],
  'worker/transfer/volumes/volume-files.ts': [
    ['systemFiles.syncDirectory(staging)', installation],
    ['systemFiles.syncDirectory(dirname(path))', installation],
    ['systemFiles.syncDirectory(dirname(dirname(to)))', installation],
    ['systemFiles.syncDirectory(dirname(to))', installation],
    ['systemFiles.syncDirectory(dirname(from))', installation],
  ],
  'features/backups/worker/restic.ts': [
    ["'--verify',", 'restic: a restore fails', ''],
    ['this.flush([directory])', 'restic: restored files'],
    ["('sync', '-f',", 'restic: restored files', "('sync',"],
  ],
  'features/backups/worker/node-backups.ts': [['restic.flush(paths)', 'restic: the first copy']],
  'features/images/worker/blob-store.ts': [['files.syncDirectory(this.#blobs)', 'images: a held image']],
  'model/old-formats/swarm-directory.ts': [['files.syncDirectory(index)', 'images: a converted index']],
  'features/images/worker/node-images.ts': [['this.#link.flush()', 'images: a built image']],
  'features/images/worker/engine-link.ts': [["('sync', args)", 'images: a pulled image', "('true', args)"]],
  'features/images/worker/engine-cache.ts': [
    ['files.syncDirectory(this.#markers)', 'images: a layer stays marked'],
    [')\n    await this.#link.flush()', 'images: a layer stays marked', ')'],
    ['{\n      await this.#link.flush()', 'images: a pulled image', '{'],
    ['  await flush()', 'images: a pulled image'],
    ['if (unflushed.size > 0) await flush()', 'images: the layer of a failed pull'],
  ],
}

/** Code that looks like a flush, and that no guarantee needs. */
export const lookalikes: Readonly<Record<string, readonly string[]>> = {
  // It measures the disk.
  'worker/doctor/measure/disk.ts': ['handle.datasync()', "Facts['sync']"],
  'manager/scheduler/node-class.ts': ['nodeClass.sync()'],
  'features/standby/manager/decide.ts': ["PairState['sync']"],
}
