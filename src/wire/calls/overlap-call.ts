import { Type } from 'typebox'
import type { Spec } from '../../model/spec/index.js'
import { defineNodeCall, kilobytes } from '../rpc/index.js'

const Bytes = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER })

const OverlapFactsSchema = Type.Object({
  /** Whether the task in the request accepts connections. False if it does not run on this node. */
  isServer: Type.Boolean(),
  /** See `Meter.availableMemory`. */
  availableBytes: Bytes,
  /** The memory that the node's tasks use now, and what they used when they were told to stop. */
  tasks: Type.Array(
    Type.Object({ id: Type.String(), memoryBytes: Bytes, lastMemoryBytes: Type.Optional(Bytes) }),
  ),
})
export type OverlapFacts = Spec<typeof OverlapFactsSchema>
export type TaskMemory = OverlapFacts['tasks'][number]

/** Asks a node for the facts that decide whether a task keeps running while its successor starts. */
export const overlapCall = defineNodeCall({
  name: 'read-overlap-facts',
  request: Type.Object({ taskId: Type.String() }),
  reply: OverlapFactsSchema,
  limits: { requestBytes: kilobytes, replyBytes: 512 * kilobytes, timeoutMs: 5000, perPeer: 64 },
})
