import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes } from '../rpc/index.js'

const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })

const OverlapFactsSchema = Type.Object({
  /** Whether the task in the request accepts connections. False if it does not run on this node. */
  isServer: Type.Boolean(),
  /** The node's available memory. See `Meter.availableMemory`. */
  availableBytes: Bytes,
  /** Each task's current memory use. For a task that was told to stop, `lastMemoryBytes` is its use at that moment. */
  tasks: Type.Array(
    Type.Object({ id: Type.String(), memoryBytes: Bytes, lastMemoryBytes: Type.Optional(Bytes) }),
  ),
})
export type OverlapFacts = Spec<typeof OverlapFactsSchema>
export type TaskMemory = OverlapFacts['tasks'][number]

/**
 * During an update, Skep can keep an old task running while its successor starts (an overlap), to avoid downtime. This
 * call asks the node what the leader needs for that decision: whether the task accepts connections, and whether the
 * node has enough memory for both.
 */
export const overlapCall = defineNodeCall({
  name: 'read-overlap-facts',
  request: Type.Object({ taskId: Type.String() }),
  reply: OverlapFactsSchema,
  limits: { requestBytes: kilobytes, replyBytes: 512 * kilobytes, timeoutMs: 5000, perPeer: 64 },
})
