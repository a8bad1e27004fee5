import { Type } from 'typebox'
import { defineNodeCall, kilobytes } from '../rpc/index.js'

/** Runs the checks of `skep doctor` on a node. */
export const doctorCall = defineNodeCall({
  name: 'examine',
  request: Type.Null(),
  reply: Type.Array(
    Type.Object({
      check: Type.String(),
      result: Type.Enum(['ok', 'skip', 'warn', 'fail']),
      measured: Type.String(),
      fix: Type.String(),
    }),
  ),
  // The timeout must allow the node to run all its checks.
  limits: { requestBytes: kilobytes, replyBytes: 256 * kilobytes, timeoutMs: 15_000, perPeer: 2 },
})
