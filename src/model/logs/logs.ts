import { clusterError, type SwarmError } from '../errors.js'

/** Which part of a container's log to read. */
export interface LogOptions {
  readonly follow: boolean
  readonly stdout: boolean
  readonly stderr: boolean
  /** Reads only messages at or after this time, in Unix ms. */
  readonly sinceMs?: number
  /** Reads only this many of the latest messages of each container. If absent, reads all. */
  readonly tail?: number
}

/** Converts `LogOptions.sinceMs` to nanoseconds, with microsecond precision. Returns 0 if it is absent. */
export function sinceNs({ sinceMs = 0 }: Pick<LogOptions, 'sinceMs'>): bigint {
  return BigInt(Math.ceil(sinceMs * 1000)) * 1000n
}

/**
 * The stream number, in Docker's multiplexed log format, for notices that the manager inserts into a log. Only clients
 * that ask for `noticeStream` get this number. Docker uses 0 to 3.
 */
export const noticeStream = 4

export interface LogMessage {
  readonly stream: 'stdout' | 'stderr'
  readonly timestampNs: bigint
  /** The attributes that the container's log options select. Several messages may share one object. */
  readonly attrs: Readonly<Record<string, string>>
  /** Includes the trailing newline, if the container wrote one. */
  readonly data: Buffer
}

/** Selects whose logs to read: entire services, individual tasks, or both. */
export interface LogSelector {
  readonly serviceIds: readonly string[]
  readonly taskIds: readonly string[]
}

/** A task and the node that it is on. */
export interface TaskLocation {
  readonly nodeId: string
  readonly serviceId: string
  readonly taskId: string
}

/** The task and stream that a log message came from. Messages from the same source share one object. */
export interface LogSource extends TaskLocation {
  readonly stream: LogMessage['stream']
  readonly attrs: LogMessage['attrs']
}

export interface TaskLogMessage {
  readonly source: LogSource
  readonly timestampNs: bigint
  readonly data: Buffer
}

/**
 * A position in a task's log: start at the time `sinceNs`, then skip `skip` messages. Engines can seek only by time,
 * and many messages may share a timestamp.
 */
export interface LogPosition {
  readonly sinceNs: bigint
  readonly skip: number
}

/**
 * How far out of order the timestamps in a container's log can be. Separate threads write stdout and stderr, and some
 * engines record only whole seconds.
 */
export const logReorderWindowNs = 1_000_000_000n

/** Where to start reading a log: at a position, or `tail` messages before its current end. */
export type LogStart = LogPosition | { readonly tail: number }

/** Where to start reading each task's log, by task ID. Tasks that are not listed start at `LogOptions.sinceMs`. */
export type LogStarts = ReadonlyMap<string, LogStart>

/** A request for task logs. It may be served by this manager or forwarded to another one. */
export interface LogRequest {
  readonly selector: LogSelector
  readonly options: Omit<LogOptions, 'tail'>
  readonly starts: LogStarts
  /** Set if the reader is a user with the role `view` or `deploy`. The managers buffer less for such a reader. */
  readonly isRestricted?: boolean
}

/** A batch of messages from several logs, delivered to the reader at once. */
export interface LogBatch {
  readonly messages: readonly TaskLogMessage[]
  /**
   * For logs requested with `tail`: the position where each tail turned out to begin, by task ID. Handle these before
   * `messages`.
   */
  readonly positions?: ReadonlyMap<string, LogPosition>
  /** Nodes that have been unavailable for a while. Each entry also names one requested task on that node. */
  readonly absent?: readonly TaskLocation[]
}

/** Error at the end of an incomplete stream. Behaviour: moby/swarmkit manager/logbroker/subscription.go. */
export function incompleteLogs(reasons: readonly string[]): SwarmError {
  return clusterError(
    'Unknown',
    `warning: incomplete log stream. some logs could not be retrieved for the following reasons: ${reasons.join(', ')}`,
  )
}
