import { Type } from 'typebox'
import { Id } from '../../wire/bounds.js'
import { defineNodeCall, kilobytes } from '../../wire/rpc/index.js'

export const promotionCalls = {
  /** Promotes the server of a task that has no supervisor, if it is still a standby. Ask again until it is done. */
  promote: defineNodeCall({
    name: 'promote-database',
    request: Type.Object({ taskId: Id }),
    reply: Type.Object({ isPromoted: Type.Boolean() }),
    limits: {
      requestBytes: kilobytes,
      replyBytes: kilobytes,
      connectMs: 1000,
      perPeer: 64,
      timeoutMs: 10_000,
    },
  }),
}
