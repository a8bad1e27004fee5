import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findScope, findService } from '../../../src/cli/names/index.js'
import {
  resolveDataName,
  expandGrant,
  resolveName,
  listNamedObjects,
  unknownName,
} from '../../../src/cli/names/resolve.js'
import { DaemonError } from '../../../src/client/daemon-client.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { fakeServices } from '../../lib/api/fake-services.js'

const inStack = (stack: string, key: string, ...sources: string[]) => ({
  Name: `${stack}_${key}`,
  Labels: { [stackLabel]: stack, 'skep.data': 'all', 'skep.project-paths': '{"./postgres":"/srv/pg"}' },
  TaskTemplate: {
    ContainerSpec: {
      Mounts: sources.map((Source, at) => ({
        Type: Source.startsWith('/') ? 'bind' : 'volume',
        Source,
        Target: `/${at}`,
      })),
    },
  },
})
const specs = [
  { Name: 'web' },
  inStack('shop', 'web', 'shop_web', 'shop_files'),
  inStack('shop', 'db', '/srv/pg'),
  inStack('shop', 'a-b'),
  inStack('shop', 'blog'),
  inStack('blog', 'db'),
]
const all = listNamedObjects(specs.map((spec) => ({ spec })))
const here = { stack: 'shop', directory: '/ci/shop', workingDirectory: '/ci/shop', home: '/root' }
const services = (name: string) => resolveName(all, name, here, 'service')?.services

test("in a project's directory, its short names come before the names of other services", () => {
  assert.deepEqual(['web', 'a.b', 'blog_db', './postgres', 'files', 'cache'].map(services), [
    ['shop_web'],
    ['shop_a-b'],
    ['blog_db'],
    ['shop_db'],
    ['shop_web'],
    undefined,
  ])
  assert.equal(resolveName(all, 'web', undefined, 'service')?.name, 'web')
})

test('the name of a stack wins, if the command takes stacks', () => {
  assert.equal(resolveName(all, 'blog', here, 'stack')?.name, 'blog')
  assert.deepEqual(services('blog'), ['shop_blog'])
})

test('every kind of name leads to its data, also from another clone or a subdirectory', () => {
  for (const name of ['./postgres', 'postgres/', '/srv/pg/', 'db', 'shop_db'])
    assert.deepEqual(resolveDataName(all, name, here), ['/srv/pg'], name)
  assert.deepEqual(resolveDataName(all, '../postgres', { ...here, workingDirectory: '/ci/shop/src' }), [
    '/srv/pg',
  ])
  assert.deepEqual(resolveDataName(all, 'shop', undefined), ['/srv/pg', 'shop_files', 'shop_web'])
  assert.throws(() => resolveDataName(all, 'a-b', here), /service shop_a-b has no local data/)
})

test('a name that can mean different data is refused, unless it is the full name of a volume', () => {
  assert.throws(
    () => resolveDataName(all, 'web', here),
    /service shop_web \(shop_files, shop_web\) or volume shop_web/,
  )
  assert.deepEqual(resolveDataName(all, 'shop_web', here), ['shop_web'])
})

test('the nearest names are suggested, but never guessed', () => {
  assert.throws(() => resolveDataName(all, 'postgres', here), /path: postgres\. Did you mean \.\/postgres\?/)
  assert.throws(
    () => resolveDataName(all, './postgres', { ...here, stack: 'other' }),
    /Did you mean \/srv\/pg\?/,
  )
  assert.match(unknownName(all, 'db', undefined).message, /Did you mean blog_db or shop_db\?/)
})

test('an ID works, and the daemon judges every name while there is no leader', async () => {
  const listed = specs.map((Spec, at) => ({ ID: `db${at}w3y2mm`, Spec }))
  const api = fakeServices(listed)
  assert.equal(await findService(api, 'db1w3y'), 'shop_web')
  await assert.rejects(findService(api, 'db1'), /no such/)
  await assert.rejects(findService(api, 'shop'), /shop stands for shop_a-b, .*: name one/)
  const leaderless = { json: () => Promise.reject(new DaemonError(500, 'no leader')) }
  assert.equal(await findScope(leaderless, 'shop_db'), 'shop_db')
})

test('a grant of a mount takes short names, and is refused if it could never apply', () => {
  assert.equal(expandGrant(all, 'shop', 'mount=db:./postgres:ro'), 'mount=shop_db:/srv/pg:ro')
  assert.equal(expandGrant(all, 'blog', 'mount=db:/srv'), 'mount=blog_db:/srv')
  for (const grant of ['port=80', 'mount=shop_new:/srv']) assert.equal(expandGrant(all, 'shop', grant), grant)
  for (const mount of ['bd:/srv', 'blog_db:/srv', 'web:./postgres', 'db'])
    assert.throws(() => expandGrant(all, 'shop', `mount=${mount}`), /names no service and directory/, mount)
})
