import { Type } from 'typebox'
import type { Spec } from '../../model/spec/schema.js'
import { Id, WholeNumber } from '../../wire/bounds.js'
import { defineNodeCall, kilobytes } from '../../wire/rpc/index.js'

export const maxTextLength = 300
/** A node answers `observe` after this time, even if nothing has changed. */
export const observeMs = 1000

const Token = Type.String({ pattern: '^[0-9a-f]{32}$' })

/** What a standby needs to follow a primary. It comes from a container and ends in a config file, hence the patterns. */
const LoginSchema = Type.Object({
  port: Type.Integer({ minimum: 1, maximum: 65_535 }),
  password: Token,
  major: Type.Integer({ minimum: 1, maximum: 999 }),
})

/** Identifies the contents of the files that configure a server. */
const Checksum = Type.String({ pattern: '^[0-9a-f]{1,32}$' })

const OrderSchema = Type.Object({
  /** See `PairState.epoch`. */
  epoch: WholeNumber,
  /** The first three make a primary: of an existing one, of a standby, or of an empty directory. */
  role: Type.Enum(['primary', 'promote', 'create', 'standby']),
  sync: Type.Enum(['off', 'starting', 'on']),
  /** When the label was added, or a restore has replaced the files. A standby with an earlier mark has another history. */
  pairedAtMs: WholeNumber,
  /** For a standby. Absent while no primary is known to run. */
  upstream: Type.Optional(
    Type.Object({
      address: Type.String({ pattern: '^[0-9a-f.:]{2,45}$' }),
      ...LoginSchema.properties,
      /** Set while the standby has other settings, and must fetch the primary's. */
      settings: Type.Optional(Checksum),
    }),
  ),
})
export type DatabaseOrder = Spec<typeof OrderSchema>

export const ReportSchema = Type.Object({
  /** Changes whenever the container forgets its orders, as when it starts. It obeys only those that quote this. */
  boot: Token,
  /** The newest order that the container has. */
  order: Type.Optional(OrderSchema),
  files: Type.Enum(['empty', 'primary', 'standby']),
  /** `primary` and `standby` answer queries. `waiting` means that no server runs. */
  server: Type.Enum([
    'waiting',
    'cloning',
    'starting',
    'primary',
    'standby',
    'unresponsive',
    'paused',
    'stopping',
    'stopped',
  ]),
  /** Whether the server's replication connection works, as this end sees it. */
  isStreaming: Type.Boolean(),
  /** The last epoch in which this primary has proved that commits wait, and that the standby has all earlier ones. */
  provenEpoch: WholeNumber,
  /** Set if the user's settings let commits return without the standby. */
  isSyncOverridden: Type.Boolean(),
  login: Type.Optional(LoginSchema),
  /** Set if a primary has committed a heartbeat since it lost the standby. A dying server loses it too, but commits none. */
  isAlone: Type.Optional(Type.Boolean()),
  /** A primary's recent heartbeats. `written`: it has committed one. `replayed`: its synchronous standby has one. */
  heartbeat: Type.Optional(Type.Enum(['written', 'replayed'])),
  /** Set if a standby has received nothing for several heartbeats. */
  isStarved: Type.Optional(Type.Literal(true)),
  isReplayPaused: Type.Optional(Type.Literal(true)),
  /** Set if the server runs, but refuses the supervisor's login. */
  isRefusing: Type.Optional(Type.Literal(true)),
  isDiskFull: Type.Optional(Type.Literal(true)),
  /** A role or database whose commits do not wait, such as `role reports`. */
  asyncCommitter: Type.Optional(Type.String({ pattern: '^[\\w ?-]{1,80}$' })),
  /** Absent if the container is from before cluster version 4. It then has no heartbeat either. */
  settings: Type.Optional(Checksum),
  /** The order by which these files, or those that they were cloned from, last became the primary's. */
  reign: Type.Optional(Type.Object({ pairedAtMs: WholeNumber, epoch: WholeNumber })),
  /** The kinds of data that a primary does not replicate. */
  unreplicated: Type.Optional(Type.Array(Type.Enum(['slots', 'unlogged']), { maxItems: 2 })),
  /** Set if a standby runs with higher limits than its settings, because the primary still has those. */
  hasRaisedLimits: Type.Optional(Type.Literal(true)),
  fault: Type.Optional(Type.String({ maxLength: maxTextLength })),
  keptPath: Type.Optional(Type.String({ maxLength: maxTextLength, pattern: '^/[\\w./-]+$' })),
})
/** The state of one replica's container. */
export type DatabaseReport = Spec<typeof ReportSchema>

const limits = { requestBytes: kilobytes, replyBytes: 4 * kilobytes, connectMs: 1000, perPeer: 64 }

export const standbyCalls = {
  /** Returns a task's report as soon as its `revision` differs from the known one. No report means no container. */
  observe: defineNodeCall({
    name: 'observe-database',
    request: Type.Object({ taskId: Id, revision: Type.Optional(WholeNumber) }),
    reply: Type.Object({ revision: WholeNumber, report: Type.Optional(ReportSchema) }),
    limits: { ...limits, timeoutMs: 2 * observeMs },
  }),
  /** Hands an order to a task's container, which carries it out by itself. */
  order: defineNodeCall({
    name: 'order-database',
    request: Type.Object({ taskId: Id, boot: Token, order: OrderSchema }),
    reply: Type.Null(),
    limits: { ...limits, timeoutMs: 10_000 },
  }),
}
