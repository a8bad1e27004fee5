import { readFile } from 'node:fs/promises'

/** Returns an empty table on systems without `/proc`, where every path then counts as local. */
export function readMountInfo(): Promise<string> {
  return readFile('/proc/self/mountinfo', 'utf8').catch((error: unknown) => {
    if (['ENOENT', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return ''
    throw error
  })
}

/** Returns the type of the file system that contains a path. @param mountInfo see proc_pid_mountinfo(5). */
export function fileSystemOf(path: string, mountInfo: string): string {
  return mountOf(path, mountInfo).type
}

/** Also finds a bind mount, which may have the device of its parent. @param path contains no links. */
export function isMountPoint(path: string, mountInfo: string): boolean {
  return mountOf(path, mountInfo).mountPoint === path
}

function mountOf(path: string, mountInfo: string) {
  let best = { mountPoint: '', type: '' }
  for (const [, escaped = '', type = ''] of mountInfo.matchAll(/^(?:\S+ ){4}(\S+) .*? - (\S+)/gm)) {
    const mountPoint = escaped.replace(/\\([0-7]{3})/g, (_, code: string) =>
      String.fromCodePoint(Number.parseInt(code, 8)),
    )
    const contains = mountPoint === '/' || `${path}/`.startsWith(`${mountPoint}/`)
    // A later mount hides an earlier one at the same mount point.
    if (contains && mountPoint.length >= best.mountPoint.length) best = { mountPoint, type }
  }
  return best
}
