import { errorText } from '../../../model/errors.js'
import type { Facts } from '../facts.js'
import { fail, type Finding, type Verdict } from '../finding.js'

/** The inputs of the diagnostic checks, each as a promise that resolves once it has been measured. */
export type Measurements = { readonly [K in keyof Facts]: Promise<Facts[K]> }

export interface Check {
  readonly name: string
  /** Runs the check. Returns an empty list if it does not apply to this node, or lacks its measurement. Never rejects. */
  readonly examine: (measurements: Partial<Measurements>) => Promise<readonly (Finding & Verdict)[]>
}

/**
 * Defines a `skep doctor` check that evaluates one measurement of the node. `fact` names that measurement.
 * @param judge a pure function that turns the measured value into a verdict, or into one verdict per affected object.
 */
export function check<K extends keyof Facts>(
  name: string,
  fact: K,
  judge: (value: Facts[K]) => Verdict | readonly Verdict[],
): Check {
  return {
    name,
    async examine(measurements) {
      const verdicts = (await measurements[fact]?.then(judge).catch(notMeasured)) ?? []
      return [verdicts].flat().map((verdict) => ({ check: name, ...verdict }))
    },
  }
}

const notMeasured = (error: unknown) =>
  fail(`could not be measured: ${errorText(error)}`, 'See the log: `journalctl -u skepd`')
