import { accessSync, constants, realpathSync } from 'node:fs'
import { delimiter, join } from 'node:path'
import { tryOr } from '../../../env/expected-errors.js'

/**
 * Finds `dockerd` in PATH, then in its usual directories. Skips skepd itself, which may be installed under that name.
 * @param self the paths of skepd's own executable.
 */
export function findDockerd(path: string | undefined, self: readonly string[]): string | undefined {
  const own = new Set(self.map(resolved))
  const directories = [
    ...(path ?? '').split(delimiter),
    '/usr/local/bin',
    '/usr/local/sbin',
    '/usr/bin',
    '/usr/sbin',
  ]
  return directories
    .filter((directory) => directory !== '')
    .map((directory) => join(directory, 'dockerd'))
    .find((candidate) => isExecutable(candidate) && !own.has(resolved(candidate)))
}

function isExecutable(path: string): boolean {
  try {
    accessSync(path, constants.X_OK)
    return true
  } catch {
    return false
  }
}

function resolved(path: string): string {
  return tryOr(path, () => realpathSync(path))
}
