import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import { DirectoryError } from '../compose/project.js'
import { getOrInsert } from '../env/maps.js'
import { readToEnd, readUserFile } from '../client/user-file.js'

/** The content of standard input and of pipes, as in `--env-file <(sops -d prod.env)`. They can be read only once. */
const piped = new Map<string, Buffer>()

/**
 * Reads a file, or returns undefined if it does not exist. The path `<cwd>/-` (a resolved `-`) reads stdin.
 * @throws {Error} if the file is too large.
 */
export function readIfThere(path: string): Buffer | undefined {
  if (path === resolve('-')) return getOrInsert(piped, path, () => readToEnd(0, 'standard input'))
  const stats = statSync(path, { throwIfNoEntry: false })
  if (stats === undefined) return undefined
  if (stats.isDirectory()) throw new DirectoryError(path)
  return stats.isFile() ? readUserFile(path) : getOrInsert(piped, path, () => readUserFile(path))
}
