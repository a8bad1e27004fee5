import { existsSync, readdirSync, rmdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from './eventually.js'

/** Unpauses the containers below `parent`. With version 1, a frozen process does not even die of SIGKILL. */
export function thawCgroups(parent: string): void {
  const tree = join('/sys/fs/cgroup/freezer', parent)
  for (const name of existsSync(tree) ? readdirSync(tree) : []) {
    try {
      writeFileSync(join(tree, name, 'freezer.state'), 'THAWED', { flag: 'r+' })
    } catch (error) {
      // The name is a file's, or the engine has just removed the container.
      if (!['ENOTDIR', 'ENOENT', 'ENODEV'].includes((error as NodeJS.ErrnoException).code ?? '')) throw error
    }
  }
}

/**
 * Removes the cgroups below `parent`, which outlive their processes. Version 1 has a tree per controller, and version 2
 * has one.
 */
export async function removeCgroups(parent: string): Promise<void> {
  const root = '/sys/fs/cgroup'
  const trees = readdirSync(root, { withFileTypes: true })
    .filter((entry) => entry.isDirectory())
    .map((entry) => join(root, entry.name, parent))
  for (const tree of [join(root, parent), ...trees].filter((path) => existsSync(path))) {
    // A cgroup is busy until the kernel has cleaned up the namespace's last process.
    await eventually(`the cgroup ${tree} to be free`, () => {
      const folders = readdirSync(tree, { recursive: true, withFileTypes: true })
        .filter((entry) => entry.isDirectory())
        .map((entry) => join(entry.parentPath, entry.name))
      for (const folder of folders.sort().reverse()) rmdirSync(folder)
      rmdirSync(tree)
      return true
    })
  }
}
