import type { Warning } from '../../../manager/problems/problem.js'
import { unsafeText, updateCommand } from '../../../manager/problems/programs.js'
import { clusterOf } from '../../../model/cluster-of.js'
import { followedImage, isFollowed, isUnsafe, programs, versionInTag } from '../../../model/programs.js'
import { argv } from '../../../model/shell.js'
import type { View } from '../../../store/schema.js'

const { restic } = programs

/** Finds a backup target whose image names a restic with known vulnerabilities. */
export function resticWarnings(view: View): readonly Warning[] {
  const image = clusterOf(view)?.backupTarget?.image ?? ''
  const version = versionInTag(restic, image)
  if (version === undefined || !isUnsafe(restic, version)) return []
  const command = isFollowed(restic, image)
    ? updateCommand
    : argv('skep backup target', { '--image': followedImage(restic, image) }, '...')
  return [{ text: `backups run ${unsafeText(restic, version, command)}`, services: [] }]
}
