import type { FetchFiles } from '../../../manager/transfer/volumes/move-step.js'
import { repositoryAccess } from '../../../model/backups/backups.js'
import { backupCalls } from '../calls.js'
import { requireTarget } from './plans.js'
import { withProgress } from './progress.js'

/**
 * Makes a node download one volume or path from a snapshot. A restore is a volume move whose files come from a backup,
 * so the code for volume moves does everything else.
 */
export const fetchFiles: FetchFiles = async (
  { env, view, callee, options },
  { moveId, name, path, snapshot },
  report,
) => {
  const repository = repositoryAccess(requireTarget(view), snapshot.repository, snapshot.generation)
  const args = { job: moveId, repository, moveId, name, id: snapshot.id, path }
  const watch = { env, callee, job: moveId, signal: options.signal }
  return (await withProgress(watch, callee.call(backupCalls.fetch, args, options), report)).bytes
}
