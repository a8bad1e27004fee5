import type { ManagerPart } from '../../../manager/part.js'
import { obstaclesOn } from '../../../manager/scheduler/explain-task.js'
import { backupLoop } from './backup-loop.js'
import { fetchFiles } from './fetch-files.js'
import { backupKeyPart } from './keys.js'
import { backupProblems } from './problems.js'
import { resticWarnings } from './unsafe-restic.js'
import { restoreVolume, setBackupTarget, startBackup } from './writes.js'

export const backupsOnManager: ManagerPart = {
  loops: ({ calleeOf, nodeId }) => [backupLoop(obstaclesOn, calleeOf, nodeId)],
  writes: (context) => ({
    setBackupTarget: (args) => setBackupTarget(context, args),
    startBackup: (args) => startBackup(context, args),
    restoreVolume: (args) => restoreVolume(context, args),
  }),
  findInSwarm: (facts) => ({ problems: backupProblems(facts), warnings: resticWarnings(facts.view) }),
  fetchFiles,
  ...backupKeyPart,
}
