import assert from 'node:assert/strict'
import { existsSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { afterEach, beforeEach, test } from 'node:test'
import Type from 'typebox'
import { silentLog } from '../../../../src/env/log.js'
import { BootFile } from '../../../../src/worker/dataplane/boot-file.js'

const schema = Type.Object({ addresses: Type.Array(Type.String()) })
const fileAt = (path: string) => new BootFile({ log: silentLog }, path, schema)
const state = { addresses: ['242.0.0.2'] }

let directory: string
let path: string

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'skep-boot-'))
  path = join(directory, 'file')
})

afterEach(() => rmSync(directory, { recursive: true }))

test('the next skepd reads what the last one wrote, unless the host has rebooted', async () => {
  await fileAt(path).write(state)
  assert.deepEqual(await fileAt(path).read(), state)
  const [boot = '', ...rest] = readFileSync(path, 'utf8').split('\n')
  writeFileSync(path, [boot.replace(/./g, '0'), ...rest].join('\n'))
  assert.deepEqual(await fileAt(path).read(), undefined)
})

test('a truncated file does not keep skepd from starting', async () => {
  writeFileSync(path, '')
  assert.deepEqual(await fileAt(path).read(), undefined)
})

test('a file that is removed does not come back', async () => {
  const file = fileAt(path)
  await Promise.all([file.write(state), file.remove()])
  assert.ok(!existsSync(path))
})

test('a missing file is no error, and one that is damaged or unreadable is only logged', async (t) => {
  const warn = t.mock.method(silentLog, 'warn')
  await fileAt(path).remove()
  assert.deepEqual([await fileAt(path).read(), warn.mock.callCount()], [undefined, 0])
  assert.deepEqual([await fileAt(directory).read(), warn.mock.callCount()], [undefined, 1])
  await fileAt(path).write(state)
  const [boot] = readFileSync(path, 'utf8').split('\n')
  for (const text of ['{"addr', 'null', '{"addresses":7}']) {
    writeFileSync(path, `${boot}\n${text}`)
    assert.equal(await fileAt(path).read(), undefined)
  }
  assert.equal(warn.mock.callCount(), 4)
})
