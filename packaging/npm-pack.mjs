import { execFileSync } from 'node:child_process'
import { join } from 'node:path'

/**
 * Writes the tarball of a package into a directory.
 * @param {string} spec a directory, or `NAME@VERSION` in the registry
 * @param {string} directory
 * @returns {{ tarball: string, integrity: string }} its path, and its checksum as npm writes it
 */
export function npmPack(spec, directory) {
  const args = ['pack', spec, '--ignore-scripts', '--json', '--pack-destination', directory]
  const output = execFileSync('npm', args, { encoding: 'utf8' })
  // npm 12 prints an object with the packages' names as keys. Earlier versions print an array.
  const [{ filename, integrity }] = Object.values(JSON.parse(output))
  return { tarball: join(directory, filename), integrity }
}
