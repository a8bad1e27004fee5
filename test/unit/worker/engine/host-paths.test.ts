import assert from 'node:assert/strict'
import { symlinkSync } from 'node:fs'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { test } from 'node:test'
import { asBind, followPath } from '../../../../src/worker/engine/host-paths.js'
import { settle } from '../../../lib/fakes/simulated-env.js'
import { plantLinks } from '../transfer/planted-links.js'

test('a planted link cannot cause much work', async (t) => {
  const { at } = plantLinks(t)
  symlinkSync('inner/../'.repeat(400), at('shared/long'))
  await assert.rejects(followPath(at('shared/long')), /too many directories/)
})

test('all paths on a dead file server block only one thread together', async (t) => {
  const [root, blocked] = [await files.lstat('/'), [] as (() => void)[]]
  const { mock } = t.mock.method(files, 'lstat', async (path: string) => {
    if (path === '/nas') await new Promise<void>((resolve) => blocked.push(resolve))
    return root
  })
  syncBuiltinESMExports()
  const followed = ['/nas/a', '/nas/a', '/nas/b'].map((path) => followPath(path))
  await settle()
  mock.restore()
  syncBuiltinESMExports()
  for (const answer of blocked) answer()
  await Promise.all(followed)
  assert.equal(blocked.length, 1)
})

test('volumes count as the directories that they lead to', () => {
  const plain = (Name: string) => ({ Name, Driver: 'local', Mountpoint: `/volumes/${Name}` })
  const volumes = [plain('other'), { ...plain('media'), Options: { o: 'ro,bind', device: '/srv' } }]
  const mount = { Type: 'volume', Source: 'media', Target: '/m', VolumeOptions: { Subpath: '../pub' } }
  assert.deepEqual(asBind(mount, volumes), { Type: 'bind', Source: '/srv/pub', Target: '/m', ReadOnly: true })
  assert.equal(asBind({ ...mount, Source: 'other' }, volumes).Type, 'volume')
})
