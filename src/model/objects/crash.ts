import type { TaskFailure } from '../tasks/task-failure.js'
import type { Meta } from './meta.js'

/** The first crash of a series. It outlives its task, whose ID it has, and is deleted with its service. */
export interface Crash extends Meta {
  readonly serviceId: string
  readonly specVersion?: number
  readonly slot: number
  readonly nodeId?: string
  /** In Unix ms, by the node's clock, like the times of the log. */
  readonly endedAtUnixMs: number
  readonly error: string
  readonly failure?: TaskFailure
  readonly exitCode?: number
  /** The end of the task's log. Absent if it could not be read. */
  readonly lastLines?: readonly string[]
  /** The number of crashes in the series, including this one. */
  readonly count: number
  /** When the leader learned of the latest crash of the series, in cluster time. */
  readonly latestMs: number
  /** When that crash happened, like `endedAtUnixMs`. */
  readonly latestAtUnixMs: number
}
