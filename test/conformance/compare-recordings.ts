import assert from 'node:assert/strict'
import { before, test } from 'node:test'
import { dockerVersions, type DockerVersion } from '../lib/engines/docker-versions.js'
import { acceptedAs, acceptedFrom } from './accepted-differences.js'
import { compareRuns, formatDifference, type Difference } from './compare.js'
import { readRecording } from './recording.js'
import { runScript } from './runner.js'
import { script } from './steps/index.js'
import type { OpenTarget } from './targets.js'

/** Compares skepd's responses with each dockerd's recorded responses to the same requests. */
export function compareWithRecordings(
  open: () => Promise<OpenTarget>,
): ReadonlyMap<DockerVersion, readonly Difference[]> {
  const differences = new Map<DockerVersion, readonly Difference[]>()
  before(async () => {
    const skepd = await open()
    try {
      const exchanges = await runScript(skepd, script)
      for (const version of dockerVersions)
        differences.set(version, compareRuns(readRecording(version).exchanges, exchanges))
    } finally {
      await skepd.stop()
    }
  })
  for (const version of dockerVersions) {
    const accepted = acceptedFrom(version)
    for (const { name } of script) {
      test(`${name}: as ${version}`, () => {
        const unexpected = differences
          .get(version)
          ?.filter((each) => each.step === name && acceptedAs(each, accepted) === undefined)
        assert.equal(unexpected?.map(formatDifference).join('\n'), '')
      })
    }
  }
  return differences
}
