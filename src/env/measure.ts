/**
 * The durations that a manager records for its metrics. `scheduling`: from the creation of a task until it runs.
 * `transaction`: until a write is committed and applied on this manager.
 */
export type Duration = 'scheduling' | 'transaction'

export type Measure = (what: Duration, ms: number) => void
