/** The result of one check on one node. */
export interface Finding extends Verdict {
  /** The name of the check, such as `disk latency`. */
  readonly check: string
}

export interface Verdict {
  readonly result: 'ok' | 'warn' | 'fail'
  /** The check's observation, as one sentence or figure that names the object concerned. */
  readonly measured: string
  /** The fix, with commands between backticks. Empty if the result is `ok`. */
  readonly fix: string
}

export const ok = (measured: string): Verdict => ({ result: 'ok', measured, fix: '' })
export const warn = (measured: string, fix: string): Verdict => ({ result: 'warn', measured, fix })
export const fail = (measured: string, fix: string): Verdict => ({ result: 'fail', measured, fix })
