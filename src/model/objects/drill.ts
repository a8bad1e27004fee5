import type { Meta } from './meta.js'

export const drillSteps = ['restoring', 'deploying', 'checking', 'removing'] as const

/** The state of a stack's drills, which prove its backups in a sealed copy. The ID is the stack's name. */
export interface Drill extends Meta {
  /** The next scheduled drill is the first one after this time. */
  readonly scheduledAfterMs: number
  /** Set while a drill is due, but has not started. */
  readonly isRequested?: true
  /** `copyName` is the name of the stack in which it runs. */
  readonly run?: { readonly step: (typeof drillSteps)[number]; readonly copyName: string }
  readonly lastSuccess?: {
    readonly atMs: number
    readonly backupAtMs: number
    /** The time from the start of the restore until the copy's services ran. */
    readonly restoreMs: number
    /** These name the data that the copy lacked, for example. */
    readonly warnings: readonly string[]
  }
  /** Set from a failure until the next success. Only administrators may see `error` and `lastLines`. */
  readonly failure?: { readonly atMs: number; readonly error: string; readonly lastLines: readonly string[] }
}

/** What `skep status` shows of a stack's drills. Times are in RFC 3339. */
export interface DrillStatus {
  readonly stackName: string
  readonly checks: readonly string[]
  readonly activity: (typeof drillSteps)[number] | 'waiting' | 'idle'
  readonly nextRunAt?: string
  readonly lastSuccess?: {
    readonly endedAt: string
    readonly backupAt: string
    readonly restoreMs: number
    readonly warnings: readonly string[]
  }
  readonly failure?: {
    readonly endedAt: string
    readonly error: string
    readonly lastLines: readonly string[]
  }
}
