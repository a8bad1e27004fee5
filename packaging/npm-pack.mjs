import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

/**
 * Writes the tarball of a package into a folder.
 * @param {string} spec a folder, or `NAME@VERSION` in the registry
 * @param {string} folder
 * @returns {{ tarball: string, integrity: string }} its path, and its checksum as npm writes it
 */
export function npmPack(spec, folder) {
  const args = ['pack', spec, '--ignore-scripts', '--json', '--pack-destination', folder]
  const output = execFileSync('npm', args, { encoding: 'utf8' })
  // npm 12 prints an object with the packages' names as keys. Earlier versions print an array.
  const [{ filename, integrity }] = Object.values(JSON.parse(output))
  return { tarball: join(folder, filename), integrity }
}
