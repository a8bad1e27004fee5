import type { ManagerPart } from '../../../manager/part.js'
import { admitStandby, warnOfScaling } from './admit.js'
import { forecastSwitch } from './drain.js'
import { findStandbyProblems } from './problems.js'
import { createPromotionLoop, findUnfinishedPromotions } from './promotion-loop.js'
import { describePair } from './protection.js'
import { doubtPairs } from './recovery.js'
import { admitRestore, createRestoreGuardLoop } from './restores.js'
import { createStandbyLoop } from './standby-loop.js'

export const standbyOnManager: ManagerPart = {
  loops: (manager) => [createStandbyLoop(manager), createPromotionLoop(manager), createRestoreGuardLoop],
  afterRecovery: doubtPairs,
  admitRestore,
  admitService: admitStandby,
  updateWarnings: warnOfScaling,
  forecastDeparture: forecastSwitch,
  findInSwarm: findUnfinishedPromotions,
  findInService: findStandbyProblems,
  standbyStatus: describePair,
}
