import { repeatable } from '../../../manager/leader-access.js'
import type { ManagerPart } from '../../../manager/part.js'
import { listNodeObstacles } from '../../../manager/scheduler/explain-task.js'
import { checkBackupLabels } from '../../../model/backups/backup-labels.js'
import { requireNode } from '../../../node/manager/manager-calls.js'
import { renewLeasesCall } from '../calls.js'
import { backupLoop } from './backup-loop.js'
import { catalogueLoop } from './catalogue.js'
import { failoverLoop } from './failover-loop.js'
import { failoverFindings } from './failover-problems.js'
import { fetchFiles } from './fetch-files.js'
import { backupKeyPart } from './keys.js'
import { leaseLoop, renewLeases } from './leases.js'
import { backupProblems, growthWarnings, resticWarnings } from './problems.js'
import { restoreLoop } from './restore-loop.js'
import { createRestore, startBackup, writeBackupTarget } from './writes.js'

export const backupsOnManager: ManagerPart = {
  loops: (manager) => [
    backupLoop(listNodeObstacles, manager.getCallee, manager.nodeId),
    catalogueLoop(manager),
    failoverLoop(manager),
    leaseLoop,
    (context) => restoreLoop(manager.parts, context),
  ],
  calls: ({ onLeader }) => [
    onLeader(renewLeasesCall, async (secured, manager, caller) => {
      await manager.readBarrier()
      return repeatable(() => renewLeases(manager.store, requireNode(caller).nodeId, secured))
    }),
  ],
  admitService: (_tx, { spec }) => checkBackupLabels(spec),
  writes: ({ env, store }) => ({
    setBackupTarget: (args) => store.update((tx) => writeBackupTarget(tx, args)),
    startBackup: (args) => store.update((tx) => startBackup(tx, args)),
    restoreVolume: (args) => store.update((tx) => createRestore(env, tx, args)),
  }),
  findInSwarm: (facts) => {
    const { problems, warnings } = failoverFindings(facts)
    return {
      problems: [...backupProblems(facts), ...problems],
      warnings: [...resticWarnings(facts.view), ...growthWarnings(facts.view), ...warnings],
    }
  },
  fetchFiles,
  ...backupKeyPart,
}
