import type { ManagerPart } from '../../../manager/part.js'
import { createHeartbeatLoop } from './heartbeat-loop.js'
import { LeaderLossNotifier } from './leader-loss.js'
import { createNotifyLoop } from './notify-loop.js'
import { findHeartbeatProblems, findDeliveryProblems } from './problems.js'

/**
 * The manager's side of notifications: the messages about problems, the heartbeat, and the notice that there is no leader.
 */
export const notificationsOnManager: ManagerPart = {
  loops: (manager) => [createNotifyLoop(manager, manager.web), createHeartbeatLoop(manager, manager.web)],
  watchLeader: (env, node) => new LeaderLossNotifier(env, node),
  findInSwarm: ({ view }) => ({ problems: [...findDeliveryProblems(view), ...findHeartbeatProblems(view)] }),
}
