import { lstatSync, readdirSync, readFileSync, readlinkSync, statSync, type Stats } from 'node:fs'
import { join } from 'node:path'
import type { PathContent } from '../../compose/files/binds.js'
import { errorText } from '../../model/errors.js'
import { shippingLimits, type ShippedEntry } from '../../model/stacks/shipped-files.js'

/**
 * Reads a file or directory that a service bind-mounts from the Compose project, so that it can be copied to the nodes.
 * Gives up as soon as it exceeds the size limits.
 */
export function readPath(root: string): PathContent {
  try {
    const stats = statSync(root, { throwIfNoEntry: false })
    return stats === undefined ? { kind: 'missing' } : readEntries(root, stats)
  } catch (error) {
    return { kind: 'unshippable', reason: `cannot be read (${errorText(error)})` }
  }
}

function readEntries(root: string, rootStats: Stats): PathContent {
  const unshippable = (reason: string): PathContent => ({ kind: 'unshippable', reason })
  const entries: ShippedEntry[] = []
  const paths = ['.']
  let bytes = 0
  // Breadth-first walk: each directory appends its children to `paths`, and this loop reaches them later.
  for (const path of paths) {
    const file = join(root, path)
    const stats = path === '.' ? rootStats : lstatSync(file)
    if (stats.isDirectory()) {
      const names = readdirSync(file).sort()
      if (paths.length + names.length > shippingLimits.entries)
        return unshippable(`has more than ${shippingLimits.entries} files`)
      paths.push(...names.map((name) => `${path}/${name}`))
      entries.push({ path, kind: 'directory', ...chooseModeAndOwner(stats, 0o005), data: Buffer.alloc(0) })
    } else if (stats.isSymbolicLink()) {
      entries.push({ path, kind: 'link', mode: 0o777, uid: 0, gid: 0, data: readlinkSync(file, 'buffer') })
    } else if (stats.isFile()) {
      bytes += stats.size
      if (bytes > shippingLimits.bytes)
        return unshippable(`is larger than ${shippingLimits.bytes / 2 ** 20} MiB`)
      const needed = stats.mode & 0o100 ? 0o005 : 0o004
      entries.push({ path, kind: 'file', ...chooseModeAndOwner(stats, needed), data: readFileSync(file) })
    } else return unshippable('contains a socket, a pipe or a device')
  }
  return { kind: 'entries', entries }
}

/**
 * Returns the mode and owner for a project file that is copied to the nodes. The owner is normally root, so that the
 * service does not change when a different user deploys it. A file that is not accessible to everyone keeps its real
 * owner.
 * @param needed the permission bits for "others" that make the file accessible to everyone.
 */
function chooseModeAndOwner(
  { mode, uid, gid }: Stats,
  needed: number,
): Pick<ShippedEntry, 'mode' | 'uid' | 'gid'> {
  return (mode & needed) === needed
    ? { mode: mode & 0o755, uid: 0, gid: 0 }
    : { mode: mode & 0o777, uid, gid }
}
