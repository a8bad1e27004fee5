import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { closeSync, existsSync, openSync } from 'node:fs'
import { text } from 'node:stream/consumers'
import { test } from 'node:test'
import { skepPath } from '../../lib/cluster/programs.js'

/** Runs `skep` with a file descriptor as its stdout, or else with a closed pipe. Returns the exit code and stderr. */
async function skep(args: readonly string[], stdout?: number) {
  const child = spawn(process.execPath, [skepPath, ...args], { stdio: ['ignore', stdout ?? 'pipe', 'pipe'] })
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
