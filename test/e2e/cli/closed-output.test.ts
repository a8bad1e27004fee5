import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, openSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { skepPath } from '../../lib/cluster/programs.js'

/** Runs `skep` with a file descriptor as its stdout, or else with a closed pipe. Returns the exit code and stderr. */
async function skep(args: readonly string[], stdout?: number, nodeFlags: readonly string[] = []) {
  const child = spawn(process.execPath, [...nodeFlags, skepPath, ...args], {
    stdio: ['ignore', stdout ?? 'pipe', 'pipe'],
  })
  child.stdout?.destroy()
  const [stderr] = await Promise.all([child.stderr && text(child.stderr), once(child, 'close')])
  return [child.exitCode, stderr]
}

test('a closed stdout is no error', async () => {
  assert.deepEqual(await skep(['--version']), [0, ''])
})

test('a full disk is an error', { skip: !existsSync('/dev/full') }, async (t) => {
  const full = openSync('/dev/full', 'w')
  t.after(() => closeSync(full))
  assert.deepEqual(await skep(['--version'], full), [
    1,
    'skep: cannot write the output: ENOSPC: no space left on device, write\n',
  ])
})

for (const [fault, code, expected] of [
  ['a rejected promise', 'Promise.reject(new Error("gone"))', /^skep completion: gone\n$/],
  ['a broken stream', 'process.stdin.destroy(new Error("gone"))', /^skep completion: gone\n$/],
  [
    'a bug',
    'process.stdout.write(1)',
    /^skep completion: .* \(a bug in Skep, at src\/cli\/output\.ts:\d+\)\n$/,
  ],
] as const)
  test(`${fault} ends a command with one line`, async () => {
    const flags = ['--import', `data:text/javascript,process.once('beforeExit', () => ${code})`]
    const [exitCode, stderr] = await skep(['completion', 'bash'], undefined, flags)
    assert.equal(exitCode, 1)
    assert.match(String(stderr), expected)
  })
