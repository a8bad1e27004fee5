import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { claimDataFormat } from '../../../src/daemon/data-format.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { epoch } from '../../../src/model/cluster/data-format.js'

const dataRoot = mkdtempSync(join(tmpdir(), 'skep-format-'))
const path = join(dataRoot, 'format.json')
after(() => rmSync(dataRoot, { recursive: true }))

test('skepd records its cluster version in data of an older one', async () => {
  writeFileSync(path, JSON.stringify({ format: epoch, clusterVersion: latestClusterVersion - 1 }))
  await claimDataFormat(dataRoot, '0.1.0')
  assert.deepEqual(JSON.parse(readFileSync(path, 'utf8')), {
    format: epoch,
    clusterVersion: latestClusterVersion,
    release: '0.1.0',
  })
})

test('skepd rejects data that it cannot read, suggests a fix, and leaves format.json unchanged', async () => {
  for (const [mark, message] of [
    [`{"format":${epoch},"clusterVersion":99,"release":"2.0.0"}`, /Install the newer skepd \(2\.0\.0\)$/],
    ['{"format":99,"release":"0.1.0"}', /a newer skepd wrote it, .* Install the newer skepd$/],
    [
      '{"format":5,"release":"0.1.0"}',
      /a development build wrote it, .* Create a new swarm in an empty data root$/,
    ],
    ['', /format\.json is damaged: delete it if/],
  ] as const) {
    writeFileSync(path, mark)
    await assert.rejects(claimDataFormat(dataRoot, '0.1.0'), { message })
    assert.equal(readFileSync(path, 'utf8'), mark)
  }
})
