import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { seededRandom } from '../../../lib/fakes/simulated-env.js'
import { firstSeed } from '../../../sim/seeds.js'
import { faults } from './faults.js'
import type { History } from './history.js'
import { Lab, type LabOptions } from './lab.js'
import { describeRound } from './report.js'

/** Injects each of the given faults once, and checks the clients' history, which it returns. Times are only printed. */
export async function surviveFaults(
  t: TestContext,
  names: readonly string[],
  { pauseMs = 60, ...options }: Pick<LabOptions, 'isolated' | 'program'> & { readonly pauseMs?: number },
): Promise<History> {
  t.diagnostic(`seed ${firstSeed}`)
  const lab = await Lab.start({ ...options, random: seededRandom(firstSeed), holdMs: 500, pauseMs })
  t.after(() => lab.stop())
  for (const name of names) {
    const fault = faults.find((fault) => fault.name === name)
    assert.ok(fault, `there is no fault ${name}`)
    t.diagnostic(describeRound(await lab.round(fault)))
    assert.deepEqual(lab.history.violations, [])
  }
  return lab.history
}
