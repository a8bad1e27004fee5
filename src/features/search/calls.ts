import { Type } from 'typebox'
import { maxSearchTextLength } from '../../model/logs/search.js'
import type { Spec } from '../../model/spec/index.js'
import { Shape } from '../../model/validation/shape.js'
import { Id } from '../../wire/bounds.js'
import { defineNodeCall, megabytes } from '../../wire/rpc/index.js'

/** A longer line travels in pieces, so that any chunk stays below `maxJsonWeight`. */
export const maxLineLength = 64 * 1024

/** RFC 3339 in UTC with nine digits after the second, so that times can be compared as strings. */
const LogTime = Type.String({ pattern: '^\\d{4}-\\d\\d-\\d\\dT\\d\\d:\\d\\d:\\d\\d\\.\\d{9}Z$' })

const QuerySchema = Type.Object({
  /** Plain text, in upper or lower case. Empty selects every line. */
  text: Type.String({ maxLength: maxSearchTextLength }),
  /** Inclusive. */
  since: Type.Optional(LogTime),
  /** Exclusive. */
  until: Type.Optional(LogTime),
  newestFirst: Type.Boolean(),
})
export type LogQuery = Spec<typeof QuerySchema>

const LineSchema = Type.Object({
  time: LogTime,
  taskId: Id,
  stream: Type.Enum(['stdout', 'stderr']),
  /** As the container wrote it, without the line break. */
  text: Type.String(),
})
export type Line = Spec<typeof LineSchema>

export const MatchesSchema = Type.Object({
  /** In the order of the search. */
  lines: Type.Array(LineSchema),
  /** How far the search has come. It lets a merge go on while one log has no matches. */
  reached: Type.Optional(LogTime),
  /** Why lines are missing. */
  warning: Type.Optional(Type.String()),
})
/** One step of a search. */
export type Matches = Spec<typeof MatchesSchema>
export const matchesShape = new Shape(MatchesSchema)

/** Searches the logs of some tasks of a node. Each chunk of the output is `Matches` as JSON. */
export const searchLogsCall = defineNodeCall({
  name: 'search-logs',
  request: Type.Object({ taskIds: Type.Array(Type.String()), query: QuerySchema }),
  /** The time of the oldest line of each log that has any. */
  reply: Type.Array(Type.Object({ taskId: Id, oldestAt: LogTime })),
  limits: { requestBytes: megabytes, replyBytes: megabytes, timeoutMs: 15_000, perPeer: 12 },
  streams: { output: true, stallMs: Infinity, chunkBytes: megabytes },
})
