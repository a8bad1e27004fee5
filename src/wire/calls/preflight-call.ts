import { Type } from 'typebox'
import { TaskAssignmentSchema } from '../messages.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

/**
 * Makes a node prepare a task that is not in the store, and remove its container again. The node keeps the image. The call
 * fails with FailedPrecondition if the node would refuse such a task. It is safe to retry.
 */
export const preflightCall = defineNodeCall({
  name: 'preflight-task',
  request: TaskAssignmentSchema,
  reply: Type.Null(),
  // The node may have to pull a large image.
  limits: { requestBytes: 8 * megabytes, replyBytes: kilobytes, timeoutMs: 60 * 60_000, perPeer: 64 },
})
