import type { ConditionScope } from '../../model/nodes/node-condition.js'

/** The result of one `skep doctor` check on one node. */
export interface Finding extends Omit<Verdict, 'affects'> {
  /** The name of the check, such as `disk latency`. */
  readonly check: string
}

/** A check's judgement of one measurement, with advice for the user. */
export interface Verdict {
  /** `skip` means that the check could not be carried out. */
  readonly result: 'ok' | 'skip' | 'warn' | 'fail'
  /** The result of the check, as one sentence or figure. It names the thing that was checked. */
  readonly measured: string
  /** The fix, with commands between backticks. Empty if the result is `ok` or `skip`. */
  readonly fix: string
  /**
   * The network, port or resource limits that the problem affects. Set only if the problem harms services and the
   * managers cannot see it themselves. The node then reports it to them as a `NodeCondition`.
   */
  readonly affects?: ConditionScope
}

export const ok = (measured: string): Verdict => ({ result: 'ok', measured, fix: '' })
export const skip = (measured: string): Verdict => ({ result: 'skip', measured, fix: '' })
export const warn = (measured: string, fix: string): Verdict => ({ result: 'warn', measured, fix })
export const fail = (measured: string, fix: string): Verdict => ({ result: 'fail', measured, fix })
/** Marks a verdict as one that the node also reports to the managers. See `Verdict.affects`. */
export const affecting = (affects: ConditionScope, verdict: Verdict): Verdict => ({ ...verdict, affects })
