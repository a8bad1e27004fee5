import assert from 'node:assert/strict'
import { readdir, rename, symlink } from 'node:fs/promises'
import { test } from 'node:test'
import { withExactFile } from '../../../../src/worker/executor/dockerd/pinned-mounts.js'
import { plantLinks } from '../transfer/planted-links.js'

test(
  'a swap changes nothing once the file is open, and is noticed before',
  { skip: process.platform !== 'linux' },
  async (t) => {
    const path = plantLinks(t).at('shared/inner')
    const assertEmpty = async (file: string) => assert.deepEqual(await readdir(file), [])
    await withExactFile(path, async (file) => {
      await rename(path, `${path}.old`)
      await symlink('/etc', path)
      await assertEmpty(file)
    })
    await assert.rejects(withExactFile(path, assertEmpty), /was replaced/)
  },
)
