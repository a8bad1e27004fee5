import assert from 'node:assert/strict'
import { mkdirSync, mkdtempSync, rmSync, statSync, symlinkSync, utimesSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { isUnwritten } from '../../../../src/worker/data/written-files.js'

test("a volume is unwritten until it has a file with content that is not its image's", async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skep-written-'))
  t.after(() => rmSync(root, { recursive: true }))
  if (statSync(root).birthtimeMs === 0) return t.skip('the file system has no birth times')
  mkdirSync(join(root, 'conf'))
  const fromImage = join(root, 'conf/app.ini')
  writeFileSync(fromImage, 'defaults')
  utimesSync(fromImage, 1000, 1000)
  writeFileSync(join(root, 'lock'), '')
  writeFileSync(join(root, 'app.pid'), '1')
  symlinkSync('/etc', join(root, 'link'))
  assert.equal(await isUnwritten(root), true)
  writeFileSync(fromImage, 'edited')
  assert.equal(await isUnwritten(root), false)
})
