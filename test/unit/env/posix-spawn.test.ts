import assert from 'node:assert/strict'
import { test } from 'node:test'
import { runProcess } from '../../../src/env/posix-spawn.js'

const options = { env: {}, input: '', timeoutMs: 20 }
const skip = process.platform !== 'linux'

test('a process that runs too long is killed', { skip }, async () => {
  // Each round races the exit against the end of the event loop.
  for (let round = 0; round < 20; round++)
    assert.deepEqual(await runProcess('/bin/sleep', ['sleep', '20'], options), { signal: 'SIGKILL' })
})

test('an argument with a null byte is refused', { skip }, async () => {
  await assert.rejects(runProcess('/bin/echo', ['echo', 'a\0b'], options), { code: 'EINVAL' })
})
