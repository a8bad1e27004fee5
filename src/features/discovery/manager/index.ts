import { repeatable } from '../../../manager/leader-access.js'
import type { ManagerPart } from '../../../manager/part.js'
import { requireNode } from '../../../node/manager/manager-calls.js'
import { discoverCall } from '../calls.js'
import { discover } from './discover.js'

/**
 * The leader responds to the nodes that fetch the objects for their discovery socket, a read-only Docker API for tasks.
 */
export const discoveryOnManager: ManagerPart = {
  calls: ({ onLeader }) => [
    onLeader(discoverCall, async (request, manager, caller) => {
      // Confirm leadership first. A deposed leader's stale store could grant access for a task that has since ended.
      await repeatable(() => manager.readBarrier())
      return discover(manager, requireNode(caller).nodeId, request)
    }),
  ],
}
