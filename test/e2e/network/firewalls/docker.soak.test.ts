import assert from 'node:assert/strict'
import { test } from 'node:test'
import { firstSeed } from '../../../sim/seeds.js'
import { HostsBed } from './bed.js'
import { profileNames, profiles } from './profiles.js'
import { record, recorded, skip } from './recording.js'

const isRecording = process.env['SKEP_TEST_RECORD'] === '1'
/** These results do not depend on Skep's code, so a usual run checks only a third of them. */
const names = profileNames.filter((_, index) => isRecording || index % 3 === firstSeed % 3)

for (const name of names) {
  test(`Docker’s swarm gives the recorded results: ${name}`, { skip }, async (t) => {
    const bed = await HostsBed.create('docker', profiles[name])
    t.after(() => bed.stop())
    const results = await bed.measure()
    if (isRecording) record(name, results)
    assert.deepEqual(results, recorded(name))
  })
}
