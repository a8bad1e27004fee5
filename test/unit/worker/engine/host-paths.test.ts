import assert from 'node:assert/strict'
import { symlinkSync } from 'node:fs'
import files from 'node:fs/promises'
import { syncBuiltinESMExports } from 'node:module'
import { test } from 'node:test'
import {
  asBind,
  checkLayers,
  deployerFolders,
  followPath,
  pinPath,
  unpinnedPath,
} from '../../../../src/worker/engine/host-paths.js'
import { settle } from '../../../lib/fakes/simulated-env.js'
import { plantLinks } from '../transfer/planted-links.js'

test("a link in a deployer's folder must stay in that folder, under any of its names", async (t) => {
  const { at } = plantLinks(t)
  symlinkSync('inner', at('shared/current'))
  symlinkSync('..', at('shared/inner/up'))
  const follow = async (source: string, ...folders: string[]) => {
    const { path, exposedIn } = await followPath(at(source), folders.map(at))
    return [path, exposedIn]
  }
  assert.deepEqual(await follow('chain', 'disk'), ['/etc', undefined])
  assert.deepEqual(await follow('alias', 'alias'), [at('shared'), undefined])
  assert.deepEqual(await follow('shared/current/new', 'alias'), [at('shared/inner/new'), at('shared')])
  for (const source of ['chain', 'alias/planted/ssh'])
    await assert.rejects(follow(source, 'alias'), /planted is a link/)
  await assert.rejects(follow('shared/inner/up', 'shared', 'shared/inner'), /up is a link/)
})

test('a planted link neither claims its target for the deployer, nor causes much work', async (t) => {
  const { at } = plantLinks(t)
  assert.equal((await followPath('/etc/hosts', [at('shared'), at('shared/planted')])).exposedIn, undefined)
  symlinkSync('inner/../'.repeat(400), at('shared/long'))
  await assert.rejects(followPath(at('shared/long'), []), /too many folders/)
})

test('all paths on a dead file server block only one thread together', async (t) => {
  const [root, blocked] = [await files.lstat('/'), [] as (() => void)[]]
  const { mock } = t.mock.method(files, 'lstat', async (path: string) => {
    if (path === '/nas') await new Promise<void>((resolve) => blocked.push(resolve))
    return root
  })
  syncBuiltinESMExports()
  const followed = ['/nas/a', '/nas/a', '/nas/b'].map((path) => followPath(path, []))
  await settle()
  mock.restore()
  syncBuiltinESMExports()
  for (const answer of blocked) answer()
  await Promise.all(followed)
  assert.equal(blocked.length, 1)
})

test('volumes count as the folders that they lead to', () => {
  const plain = (Name: string) => ({ Name, Driver: 'local', Mountpoint: `/volumes/${Name}` })
  const volumes = [
    { ...plain('shop_db'), Options: { o: 'bind', device: '/etc' } },
    plain('shop_files'),
    plain('other'),
    { ...plain('media'), Options: { o: 'ro,bind', device: '/srv' } },
  ]
  const files = { paths: ['/data'], volumes: ['media'], stacks: ['shop'] }
  assert.deepEqual(deployerFolders(files, volumes), ['/data', '/volumes/shop_files', '/srv'])
  const mount = { Type: 'volume', Source: 'media', Target: '/m', VolumeOptions: { Subpath: '../pub' } }
  assert.deepEqual(asBind(mount, volumes), { Type: 'bind', Source: '/srv/pub', Target: '/m', ReadOnly: true })
  assert.equal(asBind({ ...mount, Source: 'other' }, volumes).Type, 'volume')
})

test('a pin names the path that it stands for', () => {
  assert.equal(unpinnedPath(pinPath('task1', 2, '/srv/data/')), '/srv/data')
})

test("an overlay volume can have a deployer's folder as a layer, but nothing in it", async (t) => {
  const { at } = plantLinks(t)
  const overlay = (o: string) => [
    { Name: 'site', Driver: 'local', Mountpoint: '/site', Options: { type: 'overlay', o } },
  ]
  const check = (o: string) =>
    checkLayers({ Type: 'volume', Source: 'site', Target: '/m' }, overlay(o), [at('shared')])
  await check(`ro,lowerdir=/usr:${at('shared')}`)
  await assert.rejects(
    check(`lowerdir=/usr:${at('alias/inner')}`),
    /a deployer can replace \S+inner, a layer/,
  )
  await assert.rejects(check(`lowerdir=/usr,upperdir=${at('shared/planted')}`), /planted is a link/)
  const granted = { paths: [], volumes: ['site'], stacks: [] }
  assert.deepEqual(deployerFolders(granted, overlay('lowerdir=/usr,upperdir=/up')), ['/site', '/up'])
})
