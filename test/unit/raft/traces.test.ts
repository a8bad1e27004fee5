import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { playTrace } from './trace.js'

const directory = 'test/unit/raft/traces'

/** `SKEP_TEST_RECORD=1` overwrites the trace files with the current output. Review the diff afterwards. */
const rewrites = process.env['SKEP_TEST_RECORD'] === '1'

for (const name of readdirSync(directory)) {
  test(`members send the messages of ${name}`, () => {
    const path = join(directory, name)
    const recorded = readFileSync(path, 'utf8')
    const played = playTrace(recorded)
    if (rewrites) writeFileSync(path, played)
    else assert.equal(played, recorded)
  })
}
