import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { mkdtempSync, readFileSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { buffer } from 'node:stream/consumers'
import { test } from 'node:test'
import { systemFiles } from '../../../src/env/system-files.js'

test('chunks of any size are written and read in order, although buffers are reused', async (t) => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-files-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const [path, copy] = [join(directory, 'file'), join(directory, 'copy')]
  const chunks = [300_000, 1, 200_000, 62_143, 7, 0, 262_144, 200_000, 100_000].map((size) =>
    randomBytes(size),
  )
  const whole = Buffer.concat(chunks)
  await systemFiles.write(path, Readable.from(chunks), 0o600)
  assert.ok(readFileSync(path).equals(whole))
  assert.ok((await buffer(systemFiles.stream(path, 5))).equals(whole.subarray(5)))
  await systemFiles.write(copy, systemFiles.stream(path, 0, Buffer.alloc(100_000)), 0o600)
  assert.ok(readFileSync(copy).equals(whole))
})
