import assert from 'node:assert/strict'
import { chmodSync, existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { FileStore } from '../../../../src/worker/executor/dockerd/file-store.js'
import type { PlannedFile } from '../../../../src/worker/executor/secret-files.js'
import { SimulatedEnv } from '../../../lib/simulated-env.js'

const skip = existsSync('/dev/shm') ? false : 'needs /dev/shm'
const ids = { uid: process.getuid?.() ?? 0, gid: process.getgid?.() ?? 0 }
const secret: PlannedFile = {
  kind: 'secret',
  id: 's',
  target: '/run/secrets/s',
  uid: 0,
  gid: 0,
  mode: 0o444,
  data: Buffer.from('hidden'),
}

function places(t: TestContext) {
  const root = mkdtempSync('/dev/shm/skep-test-')
  t.after(() => rmSync(root, { recursive: true }))
  const [open, own, elsewhere] = ['open', 'own', 'elsewhere'].map((name) => join(root, name))
  for (const path of [open, own, elsewhere]) mkdirSync(path ?? '')
  return { open: open ?? '', own: own ?? '', elsewhere: elsewhere ?? '' }
}

const write = (...candidates: string[]) =>
  new FileStore(new SimulatedEnv(), '/data', candidates).write('task', [secret], ids)

test('secrets are not written to a folder that another user has created', { skip }, async (t) => {
  const { open, own, elsewhere } = places(t)
  const [first] = await write(own)
  const name = readdirSync(own)[0] ?? ''
  assert.equal(first?.source, join(own, name, 'task/0'))

  const traps = {
    'a link': () => symlinkSync(elsewhere, join(open, name)),
    'a folder that all may enter': () => {
      mkdirSync(join(open, name))
      chmodSync(join(open, name), 0o755)
    },
  }
  for (const [what, set] of Object.entries(traps)) {
    set()
    const [mount] = await write(open, own)
    assert.equal(mount?.source, join(own, name, 'task/0'), what)
    rmSync(join(open, name), { recursive: true })
  }
  assert.deepEqual(readdirSync(elsewhere), [])
})
