import assert from 'node:assert/strict'
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { claimDataFormat } from '../../../src/daemon/data-format.js'
import { dataFormat } from '../../../src/model/data-format.js'

const dataRoot = mkdtempSync(join(tmpdir(), 'skep-format-'))
const path = join(dataRoot, 'format.json')
after(() => rmSync(dataRoot, { recursive: true }))

test('skepd marks older data with its own format', async () => {
  await claimDataFormat(dataRoot, '0.1.0')
  assert.deepEqual(JSON.parse(readFileSync(path, 'utf8')), {
    format: dataFormat,
    since: `with data format ${dataFormat}`,
    release: '0.1.0',
  })
})

test('skepd rejects data that it cannot read, suggests a fix, and leaves format.json unchanged', async () => {
  for (const [mark, message] of [
    [
      '{"format":99,"release":"2.0.0"}',
      /wrote it in data format 99, .* Install the newer skepd \(2\.0\.0\)$/,
    ],
    ['{"format":99,"release":"0.1.0"}', /wrote it in data format 99, .* Install the newer skepd$/],
    ['{"format":1,"since":"0.1.0"}', /data format 1, which this skepd no longer reads\. Create a new swarm/],
    ['', /format\.json is damaged: delete it if/],
  ] as const) {
    writeFileSync(path, mark)
    await assert.rejects(claimDataFormat(dataRoot, '0.1.0'), { message })
    assert.equal(readFileSync(path, 'utf8'), mark)
  }
})
