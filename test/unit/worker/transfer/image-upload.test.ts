import assert from 'node:assert/strict'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { silentLog } from '../../../../src/env/log.js'
import { systemFiles } from '../../../../src/env/system-files.js'
import { systemEnv } from '../../../../src/env/system.js'
import { tarEnd, tarHeader, tarPadding } from '../../../../src/env/tar.js'
import { BlobStore } from '../../../../src/worker/transfer/images/blob-store.js'
import { digestOf } from '../../../../src/worker/transfer/images/manifest.js'
import { receiveUpload } from '../../../../src/worker/transfer/images/upload.js'

test('an uploaded config cannot name other layers under a key that only Go reads', async (context) => {
  const folder = mkdtempSync(join(tmpdir(), 'skep-upload-'))
  context.after(() => rmSync(folder, { recursive: true }))
  const blobs = new BlobStore({ ...systemEnv(silentLog), files: systemFiles }, folder)
  const upload = (config: object) => {
    const files = { layer: 'own', config: JSON.stringify(config), 'manifest.json': '[{"Config":"config"}]' }
    const chunks = Object.entries(files).flatMap(([name, content]) => [
      tarHeader(name, content.length, 0o600, 0),
      Buffer.from(content),
      tarPadding(content.length),
    ])
    return blobs.add(() => receiveUpload(Readable.from([...chunks, tarEnd]), blobs))
  }
  const [own, foreign] = ['own', 'foreign'].map((layer) => [digestOf(Buffer.from(layer))])
  assert.equal((await upload({ rootfs: { diff_ids: own } })).layers.length, 1)
  for (const config of [
    { rootfs: { diff_ids: own }, RootFS: { diff_ids: foreign } },
    { rootfs: { diff_ids: own, DIFF_IDS: foreign } },
  ])
    await assert.rejects(upload(config), /names its layers twice/)
})
