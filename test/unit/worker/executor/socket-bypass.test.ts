import assert from 'node:assert/strict'
import { once } from 'node:events'
import { linkSync, mkdirSync, mkdtempSync, rmSync, symlinkSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import { findBypass } from '../../../../src/worker/executor/socket-mounts/bypass.js'

test('a node finds the paths that lead to its API, whatever their names', async (t) => {
  const root = mkdtempSync(join(tmpdir(), 'skep-bypass-'))
  const at = (path: string) => `${root}/${path}`
  for (const directory of ['run/other', 'data/swarm', 'srv']) mkdirSync(at(directory), { recursive: true })
  const server = createServer().listen(at('run/engine.sock'))
  t.after(() => server.close(() => rmSync(root, { recursive: true })))
  await once(server, 'listening')
  symlinkSync(at('run'), at('to-run'))
  symlinkSync(at('data'), at('to-data'))
  symlinkSync('/', at('to-root'))
  linkSync(at('run/engine.sock'), at('hard'))
  const protectedPaths = [at('to-run/engine.sock'), at('data'), at('later/skepd.sock')]

  const harmless = ['srv', 'srv/missing', 'run/other', 'data-2'].map(at)
  assert.equal(await findBypass(harmless, protectedPaths), undefined)
  const bypasses = [
    '',
    'run',
    'to-run/',
    'to-root',
    'to-root/proc/1',
    'to-data/swarm',
    'hard',
    'later',
    'srv/../srv',
  ]
  for (const path of bypasses.map(at))
    assert.equal(await findBypass([...harmless, path], protectedPaths), path)
  assert.equal(await findBypass([at('hard')], []), at('hard'), 'a socket that this node does not know')
})
