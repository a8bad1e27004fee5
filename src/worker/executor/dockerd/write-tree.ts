import { chmod, lchown, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { HostIds } from '../../engine/docker/facts.js'
import type { ShippedEntry } from '../../../model/shipped-files.js'

/**
 * Creates a file or a tree of files at a new path.
 * @param root who root of the container is on this host.
 */
export async function writeTree(
  target: string,
  entries: readonly ShippedEntry[],
  root: HostIds,
): Promise<void> {
  for (const entry of entries) {
    const { kind, mode, data } = entry
    const path = join(target, entry.path)
    if (kind === 'folder') await mkdir(path, { mode: 0o700 })
    else if (kind === 'link') await symlink(data, path)
    else await writeFile(path, data, { mode: 0o600, flag: 'wx' })
    const [uid, gid] = [root.uid + entry.uid, root.gid + entry.gid]
    if (uid !== process.getuid?.() || gid !== process.getgid?.()) await lchown(path, uid, gid)
    // A daemon without root must be able to fill and remove its folders.
    if (kind !== 'link') await chmod(path, kind === 'folder' ? mode | 0o700 : mode)
  }
}
