import assert from 'node:assert/strict'
import { test } from 'node:test'
import { findContainer } from '../../../src/cli/exec/container.js'

const task = (ID: string, State: string, Slot?: number) => ({ ID, Slot, NodeID: 'n1', Status: { State } })

function find(name: string, choice: Parameters<typeof findContainer>[2], tasks = [task('t', 'running', 1)]) {
  const services = ['web', 'shop_web', 'shop_db', 'blog_db', 'shop_a-b'].map((Name) => ({ Spec: { Name } }))
  const json = (_: string, path: string) => Promise.resolve(path === '/services' ? services : tasks)
  return findContainer({ json }, name, choice)
}

test("in a project's folder, its short names come before the names of other services", async () => {
  assert.equal(await find('web', { project: 'shop' }), 'shop_web.1.t')
  assert.equal(await find('a.b', { project: 'shop' }), 'shop_a-b.1.t')
  assert.equal(await find('blog_db', { project: 'shop' }), 'blog_db.1.t')
  assert.equal(await find('web', {}), 'web.1.t')
})

test('the stack of a short name is suggested, but never guessed', async () => {
  await assert.rejects(
    find('db', { project: 'other' }),
    /no such service: db. Did you mean blog_db or shop_db\?/,
  )
  await assert.rejects(find('cache', {}), /no such service: cache. See 'docker service ls'/)
})

test('the first running replica is chosen, and one that is not healthy yet only if no other runs', async () => {
  const tasks = [
    task('d', 'running', 10),
    task('a', 'starting', 1),
    task('b', 'pending', 2),
    task('c', 'running', 3),
  ]
  assert.equal(await find('web', {}, tasks), 'web.3.c')
  assert.equal(await find('web', { index: 1 }, tasks), 'web.1.a')
  await assert.rejects(
    find('web', { index: 2 }, tasks),
    /web has no running replica 2: see 'docker service ps web'/,
  )
})

test('the container of a global service is named after its node', async () => {
  assert.equal(await find('web', {}, [task('t', 'running')]), 'web.n1.t')
})
