import { checkWitnessCredentials } from '../../../manager/control/witness.js'
import { repeatable } from '../../../manager/leader-access.js'
import type { ManagerPart } from '../../../manager/part.js'
import { listNodeObstacles } from '../../../manager/scheduler/explain-task.js'
import { checkBackupLabels } from '../../../model/backups/backup-labels.js'
import { requireNode } from '../../../node/manager/manager-calls.js'
import { renewLeasesCall } from '../calls.js'
import { createBackupLoop } from './backup-loop.js'
import { createCatalogueLoop } from './catalogue.js'
import { createFailoverLoop } from './failover-loop.js'
import { findFailoverProblems } from './failover-problems.js'
import { fetchFiles } from './fetch-files.js'
import { backupKeyPart } from './keys.js'
import { createLeaseLoop, renewLeases } from './leases.js'
import { checkLiveBackup, findLiveDatabaseWarnings } from './live-databases.js'
import {
  findBackupProblems,
  findGrowthWarnings,
  findResticWarnings,
  findUnsavedWarnings,
} from './problems.js'
import { restoreLoop } from './restore-loop.js'
import { createRestore, startBackup, writeBackupTarget } from './writes.js'
import { writeOrPreview } from '../../../manager/control/dry-run.js'
import { backupKind, recoveryKind } from './operations.js'
import { createLostRestore, restoreLostKind } from './restore-lost.js'
import { createRestoreSet, restoreSetKind } from './restore-set.js'

/** The manager's side of backups: its control loops, RPC handlers, store writes and findings for `skep status`. */
export const backupsOnManager: ManagerPart = {
  loops: (manager) => [
    createBackupLoop(listNodeObstacles, manager.getCallee, manager.nodeId),
    createCatalogueLoop(manager),
    createFailoverLoop(manager),
    createLeaseLoop,
    (context) => restoreLoop(manager.parts, context),
  ],
  calls: ({ onLeader }) => [
    onLeader(renewLeasesCall, async (secured, manager, caller) => {
      await manager.readBarrier()
      return repeatable(() => renewLeases(manager.store, requireNode(caller).nodeId, secured))
    }),
  ],
  admitService(tx, { spec }, before) {
    checkBackupLabels(spec, before)
    checkLiveBackup(tx, spec, before)
  },
  writes: (context) => ({
    async setBackupTarget(args) {
      if (args.target !== undefined) await checkWitnessCredentials(context, args.target)
      await context.store.update((tx) => writeBackupTarget(tx, args))
    },
    startBackup: (args) => writeOrPreview(context, args.dryRun, (tx) => startBackup(tx, args)),
    restoreVolume: (args) => context.store.update((tx) => createRestore(context.env, tx, args)),
    restoreLostData: (args) => context.store.update((tx) => createLostRestore(context.env, tx, args)),
    restoreSet: (args) => context.store.update((tx) => createRestoreSet(context.env, tx, args)),
  }),
  operationKinds: [backupKind, recoveryKind, restoreSetKind, restoreLostKind],
  findInSwarm: (facts) => {
    const { problems, warnings, recoveries } = findFailoverProblems(facts)
    return {
      recoveries,
      problems: [...findBackupProblems(facts), ...problems],
      warnings: [
        ...findResticWarnings(facts.view),
        ...findUnsavedWarnings(facts.view),
        ...findGrowthWarnings(facts.view),
        ...findLiveDatabaseWarnings(facts.view),
        ...warnings,
      ],
    }
  },
  fetchFiles,
  ...backupKeyPart,
}
