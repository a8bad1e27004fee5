// Describes each file of a volume, so that a manager can tell whether another volume has the same files. See
// `manager/data/leftover-proof.ts`.
import { createHash } from 'node:crypto'
import { tryOr } from '../../../env/expected-errors.js'
import { surveyLimits, type Survey } from '../../../model/volumes/leftovers.js'
import { checksumFile } from './pack.js'
import { walk, type Visit } from './walk.js'

const shortHash = (text: string): string => createHash('sha256').update(text).digest('base64').slice(0, 11)

/** Returns a text that changes with the file. A directory's size and time only reflect its entries. */
function readVersion(visit: Visit, readsContents: boolean): string {
  const { stats } = visit
  if (stats.isDirectory()) return 'directory'
  if (!readsContents) return `${stats.size} ${stats.mtimeNs}`
  // The volume may be in use.
  return tryOr('deleted', () => checksumFile(visit), 'ENOENT')
}

/** @param readsContents if false, only sizes and times are read. They can show a difference, but prove no equality. */
export function surveyTree(root: string, readsContents: boolean): Survey {
  const stamp = createHash('sha256')
  const files: string[] = []
  const names: string[] = []
  let bytes = 0
  let isComplete = true
  for (const visit of walk(root)) {
    const { name, depth, stats } = visit
    // The root's change time does not count, because a marker sets it.
    stamp.update(
      depth === 0 ? `${stats.ino} ${stats.birthtimeNs}\n` : `${stats.ino} ${stats.ctimeNs} ${stats.size}\n`,
    )
    if (depth === 0) continue
    names.splice(depth - 1, Infinity, name)
    bytes += Math.min(Number(stats.size), Number(stats.blocks) * 512)
    isComplete &&= files.length < surveyLimits.files && bytes <= surveyLimits.bytes
    if (isComplete)
      files.push(`${shortHash(names.join('/'))} ${shortHash(readVersion(visit, readsContents))}`)
  }
  return { stamp: stamp.digest('hex').slice(0, 32), files, isComplete }
}
