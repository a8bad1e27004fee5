import assert from 'node:assert/strict'
import type { TestContext } from 'node:test'
import { seededRandom } from '../lib/simulated-env.js'
import { isSoak } from '../sim/seeds.js'
import { faults } from './faults.js'
import type { History } from './history.js'
import { Lab, type LabOptions } from './lab.js'
import { describeRound } from './report.js'

/** Injects each of the given faults once, and checks the clients' history, which it returns. Times are only printed. */
export async function surviveFaults(
  t: TestContext,
  names: readonly string[],
  options: Pick<LabOptions, 'isolated' | 'program'>,
): Promise<History> {
  const seed = Number(process.env['SKEP_SEED'] ?? Date.now() % 100_000)
  t.diagnostic(`SKEP_SEED=${seed}`)
  const lab = await Lab.start({
    ...options,
    random: seededRandom(seed),
    holdMs: 500,
    pauseMs: isSoak ? 15 : 60,
  })
  t.after(() => lab.stop())
  for (const name of names) {
    const fault = faults.find((fault) => fault.name === name)
    assert.ok(fault, `there is no fault ${name}`)
    t.diagnostic(describeRound(await lab.round(fault)))
    assert.deepEqual(lab.history.violations, [])
  }
  return lab.history
}
