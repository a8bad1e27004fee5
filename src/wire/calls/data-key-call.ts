import { Type } from 'typebox'
import { defineNodeCall, kilobytes } from '../rpc/index.js'

/**
 * Makes a manager re-encrypt its Raft log and store on disk with a new key, as one step of `skep keys rotate`. The
 * manager replies when that is done. The call is safe to retry.
 */
export const dataKeyCall = defineNodeCall({
  name: 'replace-data-key',
  request: Type.Null(),
  reply: Type.Null(),
  limits: { requestBytes: kilobytes, replyBytes: kilobytes, timeoutMs: 10 * 60_000, perPeer: 2 },
})
