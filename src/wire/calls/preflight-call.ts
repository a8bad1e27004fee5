import { Type } from 'typebox'
import { TaskAssignmentSchema } from '../messages.js'
import { defineNodeCall, kilobytes, megabytes } from '../rpc/index.js'

/**
 * Tests whether a task could start on a node, before a volume move, restore or backup stops the task that it would
 * replace. The node pulls the image and creates the container for a temporary task, and then removes the container. It
 * keeps the image. The call fails with FailedPrecondition if the node would refuse such a task. It is safe to retry.
 */
export const preflightCall = defineNodeCall({
  name: 'preflight-task',
  request: TaskAssignmentSchema,
  reply: Type.Null(),
  // The node may have to pull a large image.
  limits: { requestBytes: 8 * megabytes, replyBytes: kilobytes, timeoutMs: 60 * 60_000, perPeer: 64 },
})
