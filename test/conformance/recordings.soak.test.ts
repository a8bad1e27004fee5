import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dockerVersions } from '../lib/engines/docker-versions.js'
import { needs } from '../lib/needs.js'
import { compareRuns, formatDifference } from './compare.js'
import { readRecording, recordDockerd } from './recording.js'

// These tests fail if dockerd or the script changes. They do not depend on Skep's code.
for (const version of dockerVersions) {
  test(`dockerd ${version} still responds as recorded`, { skip: needs('engine') }, async () => {
    const recording = readRecording(version)
    const now = await recordDockerd(version)
    // Skip this step: because of a race inside dockerd, it reports its own node's event only sometimes.
    const changes = compareRuns(recording.exchanges, now.exchanges).filter(
      ({ step }) => step !== 'events of nodes made',
    )
    const remedy = `The recording is of ${recording.engine}, and this is ${now.engine}. See record.ts.`
    assert.equal(changes.length, 0, [...changes.map(formatDifference), remedy].join('\n'))
  })
}
