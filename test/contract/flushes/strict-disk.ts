import assert from 'node:assert/strict'
import fs from 'node:fs'
import { open, type FileHandle } from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import type { TestContext } from 'node:test'
import { Disk } from '../../lib/hosts/disk.js'

export type StrictDisk = Awaited<ReturnType<typeof strictDisk>>

/** Gives a test a disk that writes nothing by itself. Relative paths start at its root. */
export async function strictDisk(t: TestContext) {
  const root = fs.mkdtempSync(join(tmpdir(), 'skep-flush-'))
  const disk = new Disk(root, ['commit=600', 'noauto_da_alloc'])
  t.after(() => disk.remove().then(() => fs.rmdirSync(root)))
  await disk.create()
  const flushed = await watchDirectoryFlushes(t)
  const path = (name: string) => join(root, name)
  return {
    root,
    path,
    read: (name: string) => fs.readFileSync(path(name), 'utf8'),
    /** Writes a file and its directories without a flush. */
    write(name: string, text: string): void {
      fs.mkdirSync(dirname(path(name)), { recursive: true })
      fs.writeFileSync(path(name), text)
    },
    flush: () => disk.flush(),
    /**
     * @param directories must each have been flushed since their last change. On ext4, any flush saves the changes of
     *   all directories, so the disk alone would not show that. Btrfs and XFS promise less.
     */
    async losePower(...directories: readonly string[]): Promise<void> {
      for (const directory of directories.map(path))
        assert.deepEqual(flushed.get(directory), entriesOf(directory), `${directory} is not flushed`)
      await disk.stop('everything')
      await disk.restart()
    },
  }
}

const entriesOf = (directory: string) =>
  fs
    .readdirSync(directory)
    .filter((name) => !/-(wal|shm)$/.test(name))
    .map((name) => `${name} ${fs.lstatSync(join(directory, name)).ino}`)

/** Records the entries that each directory had when this thread last flushed it. */
async function watchDirectoryFlushes(t: TestContext): Promise<ReadonlyMap<string, readonly string[]>> {
  const flushed = new Map<string, readonly string[]>()
  const { fsyncSync } = fs
  const flush = (fd: number) => {
    const path = fs.readlinkSync(`/proc/self/fd/${fd}`)
    if (fs.fstatSync(fd).isDirectory()) flushed.set(path, entriesOf(path))
    fsyncSync(fd)
  }
  const handle = await open('/')
  await handle.close()
  t.mock.method(Object.getPrototypeOf(handle) as FileHandle, 'sync', async function (this: FileHandle) {
    flush(this.fd)
  })
  t.mock.method(fs, 'fsyncSync', flush)
  syncBuiltinESMExports()
  return flushed
}
