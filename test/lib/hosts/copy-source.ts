import { execFileSync } from 'node:child_process'
import { cpSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { skepPath } from '../cluster/programs.js'

/**
 * Copies the project's files, with their uncommitted changes, into the directory `target`.
 * @param paths by default, all.
 */
export function copySource(target: string, paths: readonly string[] = []): void {
  const script = `target=$1; shift; mkdir -p "$target"
git ls-files -z --cached --others --exclude-standard "$@" | tar -c --null --ignore-failed-read -T - | tar -x -C "$target"`
  execFileSync('sh', ['-ec', script, 'sh', target, ...paths])
}

/** Gives a copy of the source the programs that `npm ci` would build. Call it after the last change of the copy. */
export function copyPrograms(target: string): void {
  cpSync(dirname(skepPath), join(target, 'dist/bin'), { recursive: true })
}
