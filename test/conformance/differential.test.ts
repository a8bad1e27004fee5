import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { before, describe, test } from 'node:test'
import { dockerVersions, type DockerVersion } from '../lib/docker-versions.js'
import { needs } from '../lib/needs.js'
import { isSoak } from '../sim/seeds.js'
import { acceptedFrom, acceptedAs, acceptedDifferences } from './accepted-differences.js'
import { compareRuns, formatDifference, type Difference } from './compare.js'
import { readRecording } from './recording.js'
import { runScript } from './runner.js'
import { script } from './steps/index.js'
import { openSimulated, openSkepd, type OpenTarget } from './targets.js'

/** Compares skepd's responses with each dockerd's recorded responses to the same requests. */
function compareWith(open: () => Promise<OpenTarget>): ReadonlyMap<DockerVersion, readonly Difference[]> {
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

describe('skepd on the simulated engine responds as dockerd did', () => {
  const differences = compareWith(openSimulated)

  for (const version of dockerVersions) {
    test(`every accepted difference from dockerd ${version} occurs`, () => {
      const accepted = acceptedFrom(version)
      const seen = new Set(differences.get(version)?.map((each) => acceptedAs(each, accepted)?.name))
      assert.deepEqual(
        accepted.filter(({ name }) => !seen.has(name)),
        [],
      )
    })
  }
})

// In the short form, `scenarios.test.ts` compares skepd on a real engine with a live dockerd.
if (isSoak) {
  describe('skepd on a real engine responds as dockerd did', { skip: needs('engine') }, () => {
    compareWith(openSkepd)
  })
}

for (const version of dockerVersions) {
  test(`the recording of dockerd ${version} covers the script`, () => {
    const names = script.map(({ name }) => name)
    assert.deepEqual(
      readRecording(version).exchanges.map(({ name }) => name),
      names,
    )
    assert.equal(new Set(names).size, names.length)
  })
}

test('docs/contributing/minor-differences.md has every accepted difference', () => {
  const page = readFileSync('docs/contributing/minor-differences.md', 'utf8')
  const namesUnder = (title: string) => {
    const section = page.split(`\n${title}\n`)[1]?.split(/\n##+ /)[0] ?? ''
    return [...section.matchAll(/^\| `([a-z0-9-]+)` \|/gm)].map((match) => match[1] ?? '').sort()
  }
  const namesWith = (only: DockerVersion | undefined) =>
    acceptedDifferences.flatMap((each) => (each.only === only ? [each.name] : [])).sort()
  assert.deepEqual(namesUnder('### From dockerd 28.5'), namesWith(undefined))
  assert.deepEqual(namesUnder('### From dockerd 20.10 only'), namesWith('20.10'))
})
