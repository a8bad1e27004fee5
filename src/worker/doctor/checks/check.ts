import { errorText } from '../../../model/errors.js'
import type { Facts } from '../facts.js'
import { fail, type Finding, type Verdict } from '../finding.js'

/** Facts that are still being measured. */
export type Measurements = { readonly [K in keyof Facts]: Promise<Facts[K]> }

export interface Check {
  readonly name: string
  /** Never rejects. Empty where there is nothing to check. */
  readonly examine: (measurements: Measurements) => Promise<readonly Finding[]>
}

/** @param judge a pure function. Where several objects can be at fault, it returns a verdict for each. */
export function check<K extends keyof Facts>(
  name: string,
  fact: K,
  judge: (value: Facts[K]) => Verdict | readonly Verdict[],
): Check {
  return {
    name,
    async examine(measurements) {
      const verdicts = await measurements[fact].then(judge).catch(notMeasured)
      return [verdicts].flat().map((verdict) => ({ check: name, ...verdict }))
    },
  }
}

const notMeasured = (error: unknown) =>
  fail(`could not be measured: ${errorText(error)}`, 'See the log: `journalctl -u skepd`')
