import assert from 'node:assert/strict'
import { test } from 'node:test'
import { playSeeds } from '../../lib/runner/seed-workers.js'
import type { Patch } from './builds.js'
import type { Outcome } from './simulation.js'

const script = new URL('seed-worker.js', import.meta.url)

/** A fault that Skep once had. */
interface PastFault {
  readonly patches: readonly Patch[]
  readonly until: RegExp
  /** A seed that found the fault. After a change of the product, a later seed may find it: put that one here. */
  readonly from: number
}

/** Defines a test for each fault: it puts the fault back, and some seed must find it. */
export function findPastFaults(faults: Readonly<Record<string, PastFault>>): void {
  for (const [name, { patches, until, from }] of Object.entries(faults)) {
    test(`finds a past fault: ${name}`, async (t) => {
      const outcomes = (await playSeeds(script, from, 400, { patches, until })) as readonly Outcome[]
      const found = outcomes.find(({ failure = '' }) => until.test(failure))
      assert.ok(found !== undefined, 'no seed finds it')
      t.diagnostic(`seed ${found.seed}: ${found.failure?.split('\n')[0]}`)
    })
  }
}
