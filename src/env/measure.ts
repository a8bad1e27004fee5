/**
 * The latencies that a manager records as metrics. `scheduling` is the time from a task's creation until it runs.
 * `transaction` is the time it takes for a store write to be committed and applied on this manager.
 */
export type Duration = 'scheduling' | 'transaction'

export type Measure = (what: Duration, ms: number) => void
