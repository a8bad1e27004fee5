import type { ManagerPart } from '../../../manager/part.js'
import { LeaderLossNotifier } from './leader-loss.js'
import { notifyLoop } from './notify-loop.js'
import { notifyProblems } from './problems.js'

export const notificationsOnManager: ManagerPart = {
  loops: (manager) => [notifyLoop(manager, manager.web)],
  watchLeader: (env, node) => new LeaderLossNotifier(env, node),
  findInSwarm: ({ view }) => ({ problems: notifyProblems(view) }),
}
