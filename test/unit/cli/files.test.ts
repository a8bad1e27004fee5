import assert from 'node:assert/strict'
import { execFileSync, spawn } from 'node:child_process'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, test } from 'node:test'
import { readIfThere } from '../../../src/cli/files.js'
import { newKey, readKeyFile } from '../../../src/cli/key-file.js'
import { readTextFile } from '../../../src/client/user-file.js'
import { limits } from '../../../src/model/limits.js'

const directory = mkdtempSync(join(tmpdir(), 'skep-files-'))
after(() => rmSync(directory, { recursive: true }))

function write(content: string | Buffer): string {
  const path = join(directory, 'file')
  writeFileSync(path, content)
  return path
}

test('a file may reach the limit, and an endless one is refused', () => {
  const { max } = limits.fileBytes
  assert.equal(readIfThere(write(Buffer.alloc(max)))?.length, max)
  for (const path of [write(Buffer.alloc(max + 1)), '/dev/zero'])
    for (const read of [readIfThere, readTextFile, readKeyFile])
      assert.throws(() => read(path), { message: `${path} is larger than the limit of 4 MiB for a file` })
})

test('a pipe has the same content each time, because a command reads its env file more than once', () => {
  const path = join(directory, 'pipe')
  execFileSync('mkfifo', [path])
  // The second writer only keeps a second read from blocking the test.
  const writer = spawn('sh', ['-c', 'echo A=1 >"$0"; sleep 1; : >"$0"', path], { stdio: 'ignore' })
  const texts = [readIfThere(path)?.toString(), readIfThere(path)?.toString()]
  writer.kill()
  assert.deepEqual(texts, ['A=1\n', 'A=1\n'])
})

test('a key file may have a byte order mark, and one in UTF-16 is refused without its key', () => {
  const key = newKey()
  assert.equal(readKeyFile(write(`\uFEFF${key}\r\n`)), key)
  const path = write(Buffer.from(`\uFEFF${key}`, 'utf16le'))
  assert.throws(() => readKeyFile(path), {
    message: `${path} is not valid UTF-8: save it as UTF-8, not as Latin-1 or UTF-16`,
  })
})
