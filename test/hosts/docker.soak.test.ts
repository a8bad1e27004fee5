import assert from 'node:assert/strict'
import { test } from 'node:test'
import { HostsBed } from './bed.js'
import { profiles } from './profiles.js'
import { chosenProfiles, record, recorded, skip } from './recording.js'

for (const name of chosenProfiles(true)) {
  test(`Docker’s swarm gives the recorded results: ${name}`, { skip }, async (t) => {
    const bed = await HostsBed.create('docker', profiles[name])
    t.after(() => bed.stop())
    const results = await bed.measure()
    if (process.env['SKEP_TEST_RECORD'] === '1') record(name, results)
    assert.deepEqual(results, recorded(name))
  })
}
