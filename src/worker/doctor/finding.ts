/** The result of one check on one node. */
export interface Finding extends Verdict {
  /** Name of the check: `disk latency`. */
  readonly check: string
}

export interface Verdict {
  readonly result: 'ok' | 'warn' | 'fail'
  /** One sentence or figure that names the object. */
  readonly measured: string
  /** The fix, with commands between backticks. Empty if the result is `ok`. */
  readonly fix: string
}

export const ok = (measured: string): Verdict => ({ result: 'ok', measured, fix: '' })
export const warn = (measured: string, fix: string): Verdict => ({ result: 'warn', measured, fix })
export const fail = (measured: string, fix: string): Verdict => ({ result: 'fail', measured, fix })
