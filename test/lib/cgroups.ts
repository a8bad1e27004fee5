import { existsSync, readdirSync, rmdirSync } from 'node:fs'
import { join } from 'node:path'
import { eventually } from './eventually.js'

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
