import type { ManagerPart } from '../../../manager/part.js'
import { checkDrillLabels } from '../drills/labels.js'
import { admitToStackCopy } from '../copies/admit.js'
import { createStackCopyLoop } from '../copies/copy-loop.js'
import { adaptToStackCopy } from '../copies/seal.js'
import { assumeStackCopy, createStackCopy } from '../copies/writes.js'
import { describeDrills } from '../drills/describe.js'
import { createDrillLoop } from '../drills/drill-loop.js'
import { findDrillProblems } from '../drills/problems.js'
import { startDrill } from '../drills/requests.js'
import { changeVariables } from '../variables/write.js'
import { copyKind, drillKind } from './operations.js'
import { findBackupSet } from '../../backups/manager/find-set.js'

export const teamOnManager: ManagerPart = {
  loops(manager) {
    const { env, store, view, nodeId, getCallee, parts } = manager
    const context = { env, store, view, nodeId, getCallee, parts, findBackupSet }
    return [createStackCopyLoop(manager), createDrillLoop(context)]
  },
  writes: ({ env, store }) => ({
    changeVariables: (args) => store.update((tx) => changeVariables(tx, args)),
    createStackCopy: (args) => store.update((tx) => createStackCopy(env, tx, args)),
    startDrill: (args) => store.update((tx) => startDrill(tx, args)),
  }),
  admitService(tx, service, before) {
    admitToStackCopy(tx, service, before)
    checkDrillLabels(service.spec)
  },
  operationKinds: [copyKind, drillKind],
  findInSwarm: ({ view }) => ({ problems: findDrillProblems(view) }),
  drillStatus: describeDrills,
  adaptStack: adaptToStackCopy,
  assumeStackCopy,
}
