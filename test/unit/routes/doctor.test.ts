import assert from 'node:assert/strict'
import { createServer } from 'node:http'
import { duplexPair } from 'node:stream'
import { test, type TestContext } from 'node:test'
import type { Examination } from '../../../src/cli/doctor/text.js'
import { aNode } from '../../lib/builders.js'
import type { Role } from '../../../src/model/objects.js'
import { systemEnv } from '../../../src/env/system.js'
import { silentLog } from '../../../src/env/log.js'
import { finding, inactive, testApp } from './fake-backend.js'

/** Requests the doctor's findings for all nodes, from a manager whose only peer responds with `body`. */
async function examineAll(t: TestContext, body: string, status = 200, role: Role = 'worker') {
  const { app, store, swarm } = testApp(systemEnv(silentLog))
  t.after(() => app.close())
  store.restore(1, [
    { table: 'nodes', object: aNode({ id: swarm.state.nodeId, role: 'manager' }) },
    { table: 'nodes', object: aNode({ id: 'other', role }) },
  ])
  const asked: string[] = []
  const node = createServer((request, response) => {
    asked.push(`${request.method} ${request.url}`)
    response.writeHead(status).end(body)
  })
  swarm.connectToEngine = (nodeId) => {
    asked.push(nodeId)
    const [near, far] = duplexPair()
    node.emit('connection', far)
    return Promise.resolve(near)
  }
  const reply = await app.inject('/skep/v1/doctor?all=true')
  assert.equal(reply.statusCode, 200, reply.body)
  assert.deepEqual(asked, ['other', 'GET /skep/v1/doctor'])
  const [own, other] = reply.json<Examination>().nodes
  assert.deepEqual(own?.findings, [finding])
  return other?.findings
}

test('a manager returns the findings of other nodes', async (t) => {
  const found = { ...finding, result: 'warn', fix: 'Do something' }
  const said = { ...found, fix: '\u001bDo something', more: 1 }
  assert.deepEqual(await examineAll(t, JSON.stringify([said])), [found])
})

test('an invalid response from a node is reported as a fault of that node', async (t) => {
  const faultOf = async (body: string, status?: number) => {
    const [fault, ...more] = (await examineAll(t, body, status)) ?? []
    assert.deepEqual([fault?.check, fault?.result, more], ['node', 'fail', []])
    return fault?.measured ?? ''
  }
  assert.match(await faultOf('[{"check":1}]'), /its answer is malformed$/)
  assert.match(await faultOf(`"${'x'.repeat(300_000)}"`), /its answer is too long$/)
  assert.match(await faultOf('{}', 403), /its skepd is too old/)
})

test('the suggested command for removing a lost manager demotes it first', async (t) => {
  const commandFor = async (role: Role) =>
    (await examineAll(t, '', 500, role))?.[0]?.fix.match(/run `(.*)`/)?.[1]
  assert.equal(await commandFor('worker'), 'docker node rm --force other')
  assert.equal(await commandFor('manager'), 'docker node demote other && docker node rm --force other')
})

test('only managers can examine other nodes', async (t) => {
  const { app, swarm } = testApp()
  t.after(() => app.close())
  swarm.state = inactive
  assert.equal((await app.inject('/skep/v1/doctor?all=true')).statusCode, 503)
  assert.equal((await app.inject('/skep/v1/doctor')).statusCode, 200)
})
