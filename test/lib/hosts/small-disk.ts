import { execFileSync } from 'node:child_process'
import { closeSync, mkdirSync, mkdtempSync, openSync, rmSync, writeFileSync, writeSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'

/**
 * Takes all that is left of the bytes or inodes of the disk that holds `directory`. Returns a function that frees them.
 */
export function fillDisk(directory: string, resource: 'bytes' | 'inodes' = 'bytes'): () => void {
  const filler = join(directory, 'filler')
  const untilFull = (step: () => unknown) => {
    try {
      for (;;) step()
    } catch (error) {
      if ((error as NodeJS.ErrnoException).code !== 'ENOSPC') throw error
    }
  }
  mkdirSync(filler, { recursive: true })
  if (resource === 'inodes') {
    untilFull(() => writeFileSync(join(filler, String(Math.random())), ''))
  } else {
    const file = openSync(join(filler, 'bytes'), 'a')
    for (const size of [1 << 20, 1 << 12]) untilFull(() => writeSync(file, Buffer.alloc(size)))
    closeSync(file)
  }
  return () => rmSync(filler, { recursive: true, force: true })
}

/** A file system in memory, with 2,000 inodes. Needs `netns`, which gives the test its own mounts. */
export class SmallDisk {
  readonly path = mkdtempSync(join(tmpdir(), 'skep-disk-'))

  constructor(megabytes: number) {
    execFileSync('mount', ['-t', 'tmpfs', '-o', `size=${megabytes}m,nr_inodes=2000`, 'tmpfs', this.path])
  }

  remove(): void {
    execFileSync('umount', ['--lazy', this.path])
    rmSync(this.path, { recursive: true })
  }
}
