import { memoize } from '../../../env/memoize.js'
import { repeatable } from '../../../manager/leader-access.js'
import type { ManagerContext, ManagerPart } from '../../../manager/part.js'
import { requireNode } from '../../../node/manager/manager-calls.js'
import { handleStream } from '../../../wire/rpc/server.js'
import { fetchBlobCall, requestImageCall } from '../calls.js'
import { getImageSource } from '../image-source.js'
import { createImageLoop } from './image-loop.js'
import { checkImageExists, pinningControl } from './pin-images.js'
import { findImageWarnings, missingImage } from './problems.js'
import { serveBlob, ImageSupply } from './supply.js'

const getSupply = memoize(
  (manager: ManagerContext) =>
    new ImageSupply(manager, { nodeId: manager.nodeId, images: getImageSource(manager) }),
)

/**
 * The manager's side of copying images between nodes without a registry: the control loop, the RPCs that nodes call,
 * the pinning of `skep.image=local` to a digest, and the findings for `skep status`.
 */
export const imagesOnManager: ManagerPart = {
  loops: ({ getCallee, nodeId }) => [createImageLoop(getCallee, nodeId)],
  calls: ({ onLeader, started }) => [
    handleStream(fetchBlobCall, async (request, { caller, signal }) => {
      const manager = started()
      // The leader has only just recorded the transfer that permits this call, and a follower's store may lag.
      await manager.readBarrier()
      const server = { view: manager.view, getCallee: manager.getCallee, images: getImageSource(manager) }
      const nodeIds = { own: manager.nodeId, caller: requireNode(caller).nodeId }
      return { reply: null, output: await serveBlob(server, nodeIds, request, signal) }
    }),
    onLeader(requestImageCall, ({ key }, manager, caller) =>
      repeatable(() => getSupply(manager).request(requireNode(caller).nodeId, key)),
    ),
  ],
  admitService: checkImageExists,
  wrapControl: (control, manager) =>
    pinningControl(control, {
      view: manager.view,
      nodeId: manager.nodeId,
      images: { find: (...args) => getImageSource(manager).find(...args) },
    }),
  findInService: ({ view }, service) => ({
    problems: missingImage(view, service),
    warnings: findImageWarnings(view, service),
  }),
}
