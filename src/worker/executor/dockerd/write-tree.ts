import { chmod, lchown, mkdir, symlink, writeFile } from 'node:fs/promises'
import { join } from 'node:path'
import type { HostIds } from '../../engine/docker/facts.js'
import type { ShippedEntry } from '../../../model/shipped-files.js'

/**
 * Writes `entries` to `target`, as a single file or a directory tree.
 * @param root the host UID and GID that the container's root user maps to. Each entry's owner is offset by these.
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
    // Folders stay writable for their owner, so that a non-root daemon can fill and remove them.
    if (kind !== 'link') await chmod(path, kind === 'folder' ? mode | 0o700 : mode)
  }
}
