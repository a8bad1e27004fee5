import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import { BootFile } from '../../../../src/worker/dataplane/boot-file.js'

const state = { addresses: ['242.0.0.2'] }

let folder: string
let path: string

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'skep-boot-'))
  path = join(folder, 'file')
})

afterEach(() => rmSync(folder, { recursive: true }))

test('the next skepd reads what the last one wrote, unless the host has rebooted', async () => {
  await new BootFile(path).write(state)
  assert.deepEqual(await new BootFile(path).read(), state)
  const [boot = '', ...rest] = readFileSync(path, 'utf8').split('\n')
  writeFileSync(path, [boot.replace(/./g, '0'), ...rest].join('\n'))
  assert.deepEqual(await new BootFile(path).read(), undefined)
})

test('a truncated file does not keep skepd from starting', async () => {
  writeFileSync(path, '')
  assert.deepEqual(await new BootFile(path).read(), undefined)
})

test('a file that is removed does not come back', async () => {
  const file = new BootFile(path)
  await Promise.all([file.write(state), file.remove()])
  assert.ok(!existsSync(path))
})

test('a missing file is no error, but an unreadable one is', async () => {
  await new BootFile(path).remove()
  assert.equal(await new BootFile(path).read(), undefined)
  await assert.rejects(new BootFile(folder).read(), /EISDIR/)
})
