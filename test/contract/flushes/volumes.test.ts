import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { mkdirSync } from 'node:fs'
import { test } from 'node:test'
import { readMarker, writeMarker } from '../../../src/worker/data/marker-attribute.js'
import { hostFiles } from '../../../src/worker/transfer/volumes/volume-files.js'
import { needs } from '../../lib/needs.js'
import { strictDisk } from './strict-disk.js'

const skip = needs('netns')

test('a moved copy is whole once it counts as verified', { skip }, async (t) => {
  const disk = await strictDisk(t)
  disk.write('source/table', 'rows')
  await hostFiles.stage(hostFiles.pack(disk.path('source'), t.signal), disk.root, t.signal)
  await disk.losePower()
  assert.deepEqual([await hostFiles.getState(disk.root), disk.read('copy/table')], ['verified', 'rows'])
})

test('each step of an installation and of its undoing stays done', { skip }, async (t) => {
  const disk = await strictDisk(t)
  const [staging, volume] = [disk.path('staging'), disk.path('volumes/db/_data')]
  const stateAfterLoss = (...directories: string[]) =>
    disk.losePower(...directories).then(() => hostFiles.getState(staging))
  disk.write('staging/restored/table', 'rows')
  await disk.flush()
  await hostFiles.adopt(staging, () => Promise.resolve('restored'), false)
  assert.equal(await stateAfterLoss(), 'verified')
  mkdirSync(volume, { recursive: true })
  await hostFiles.install(staging, volume)
  assert.equal(await stateAfterLoss('staging', 'volumes', 'volumes/db'), 'installed')
  assert.equal(disk.read('volumes/db/_data/table'), 'rows')
  await hostFiles.uninstall(staging, volume)
  assert.equal(await stateAfterLoss(), 'verified')
  await hostFiles.invalidate(staging)
  assert.equal(await stateAfterLoss(), 'incomplete')
})

test('a marker stays', { skip }, async (t) => {
  const disk = await strictDisk(t)
  await writeMarker(disk.root, { id: 'a', atMs: 1 })
  await disk.losePower()
  assert.deepEqual(await readMarker(disk.root), { id: 'a', atMs: 1 })
})

test(
  'the markers that earlier builds have written are read, and the newest form wins',
  { skip },
  async (t) => {
    const { root } = await strictDisk(t)
    const set = (name: string, text: string) =>
      execFileSync('python3', [
        '-c',
        'import os, sys; os.setxattr(*sys.argv[1:3], sys.argv[3].encode())',
        root,
        name,
        text,
      ])
    set('trusted.skep.stamp', 'a 1 node=n retired=2')
    assert.deepEqual(await readMarker(root), { id: 'a', atMs: 1, nodeId: 'n', oldSinceMs: 2 })
    set('trusted.skep.marker', 'b 3 node=n old=4')
    assert.deepEqual(await readMarker(root), { id: 'b', atMs: 3, nodeId: 'n', oldSinceMs: 4 })
  },
)
