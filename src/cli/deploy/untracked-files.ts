import { createHash } from 'node:crypto'
import { statSync } from 'node:fs'
import { resolve } from 'node:path'
import type { UntrackedFiles } from '../../model/stacks/variables.js'
import { isTracked } from './git-message.js'

/** @param paths the project's env files, relative to its directory. */
export async function findUntracked(directory: string, paths: readonly string[]): Promise<UntrackedFiles> {
  const envFiles: string[] = []
  for (const path of paths) if (!(await isTracked(resolve(directory, path)))) envFiles.push(path)
  return { envFiles, checkoutIds: envFiles.length > 0 ? [identifyCheckout(directory)] : [] }
}

/** Two machines may have the same path, and a laptop's host name changes with its network. So neither counts. */
function identifyCheckout(directory: string): string {
  const { ino, birthtimeNs, uid } = statSync(directory, { bigint: true, throwIfNoEntry: false }) ?? {}
  return createHash('sha256').update(`${ino}:${birthtimeNs}:${uid}`).digest('hex').slice(0, 16)
}
