// Checks on a real disk what `sim/leftovers` assumes of a node.
import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { writeMarker } from '../../src/worker/data/marker-attribute.js'
import { hostFiles } from '../../src/worker/transfer/volumes/volume-files.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'
import { needs } from '../lib/needs.js'
import { DirectoryNode } from '../unit/worker/transfer/directory-node.js'

const skip = needs('netns')

function setUp(t: TestContext) {
  const directory = mkdtempSync(join(tmpdir(), 'skep-leftovers-'))
  t.after(() => rmSync(directory, { recursive: true }))
  const node = new DirectoryNode(new SimulatedEnv(), join(directory, 'node'))
  const run = (name: string, script: string) => execFileSync('sh', ['-ec', script], { cwd: node.path(name) })
  const survey = (path: string, readsContents = false) => hostFiles.survey(path, readsContents, t.signal)
  return { directory, node, run, survey }
}

test('a moved copy has the files of its source, until any of them changes', { skip }, async (t) => {
  const { directory, node, run, survey } = setUp(t)
  node.write('data', 'rows')
  run('data', 'mkdir empty; ln -s file link; ln file twin; truncate -s 1T sparse')
  await writeMarker(node.path('data'), { id: 'a', atMs: 1 })
  const staging = mkdtempSync(join(directory, 'staging'))
  await hostFiles.stage(hostFiles.pack(node.path('data'), t.signal), staging, t.signal)
  await writeMarker(node.path('data'), { id: 'a', atMs: 1, oldSinceMs: 2 })
  const copy = join(staging, 'copy')
  const countUnique = async (readsContents: boolean) => {
    const [source, moved] = await Promise.all([
      survey(node.path('data'), readsContents),
      survey(copy, readsContents),
    ])
    assert.deepEqual([source.files.length, source.isComplete], [5, true])
    return source.files.filter((file) => !moved.files.includes(file)).length
  }

  run('data', `cd ${copy}; touch new empty/new`)
  assert.deepEqual([await countUnique(false), await countUnique(true)], [0, 0])
  run('data', `cd ${copy}; touch -r file ../time; printf ROWS >file; touch -r ../time file; rm -r empty`)
  assert.deepEqual([await countUnique(false), await countUnique(true)], [1, 3])
})

test('a node deletes a leftover only as the manager has seen it', { skip }, async (t) => {
  const { node, run, survey } = setUp(t)
  node.write('data', 'rows')
  const remove = (stamp?: string) =>
    node.volumes.removeUnchanged({ name: 'data', ...(stamp !== undefined && { stamp }) }, t.signal)
  const readStamp = async () => (await survey(node.path('data'))).stamp
  assert.equal(await remove(), false)
  const former = await readStamp()
  run('data', 'touch -r file ../time; printf ROWS >file; touch -r ../time file')
  assert.equal(await remove(former), false)

  const stamp = await readStamp()
  node.containers = [{ Id: '1', State: 'exited', Mounts: [{ Source: node.path('data'), RW: true }] }]
  assert.equal(await remove(stamp), false)
  node.containers = []
  node.write('skep-move-0123456789ab-data', '')
  assert.equal(await remove(stamp), false)
  node.remove('skep-move-0123456789ab-data')
  assert.deepEqual([await remove(stamp), node.names()], [true, []])
})
