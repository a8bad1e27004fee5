import assert from 'node:assert/strict'
import { test } from 'node:test'
import { memoryFiles } from '../../../../src/cli/sim/memory-files.js'
import { SealError, Sealer } from '../../../../src/env/db/index.js'
import { SealedFiles } from '../../../../src/node/raft-store/sealed-files.js'

function setUp() {
  const [disk, sealer] = [memoryFiles(), Sealer.of(Buffer.alloc(32, 1))]
  const files = new SealedFiles(disk, '/raft', sealer)
  async function rotate(): Promise<void> {
    sealer.rotateTo(2, Buffer.alloc(32, 2))
    await files.reseal()
    sealer.forgetFormer()
  }
  return { disk, files, rotate }
}

test('only the data key reads a file', async () => {
  const { disk, files } = setUp()
  assert.equal(files.read('marks'), undefined)
  await files.write('marks', 'the backup failed')
  assert.equal(files.read('marks'), 'the backup failed')
  assert.ok(!Buffer.from(disk.read('/raft/marks.sealed') ?? assert.fail(), 'base64').includes('backup'))
  assert.throws(() => new SealedFiles(disk, '/raft', Sealer.of(Buffer.alloc(32))).read('marks'), SealError)
})

test('a file outlasts a rotation of the key, even if it is being written', async () => {
  const { files, rotate } = setUp()
  await files.write('idle', 'old')
  await Promise.all([files.write('busy', 'new'), rotate()])
  assert.deepEqual([files.read('idle'), files.read('busy')], ['old', 'new'])
})

test('a rotation deletes a damaged file, and leaves the database alone', async () => {
  const { disk, rotate } = setUp()
  for (const name of ['marks.sealed', 'manager.db']) await disk.write(`/raft/${name}`, 'garbage', 0o600)
  await rotate()
  assert.deepEqual(disk.list('/raft'), ['manager.db'])
})
