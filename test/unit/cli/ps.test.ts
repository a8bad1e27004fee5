import assert from 'node:assert/strict'
import { test } from 'node:test'
import { replicaRows } from '../../../src/cli/ps/rows.js'
import { call } from '../../../src/routes/call.js'
import { replyTo } from '../../lib/api/replies.js'

const answering = (reply: unknown) => ({ json: () => Promise.resolve(reply) })

/** @param lines the tasks of `web` as `SLOT NODE DESIRED STATE [ERROR]`, the oldest first. Slot 0 is none. */
async function rowsOf(state: string, lines: readonly string[], withHistory = false) {
  const tasks = lines.map((line, at) => {
    const [slot, NodeID, DesiredState, State, Err] = line.split(' ')
    const CreatedAt = new Date(at).toISOString()
    return {
      ServiceID: 'w',
      Slot: Number(slot) || undefined,
      NodeID,
      CreatedAt,
      DesiredState,
      Status: { State, Err },
    }
  })
  const nodes = Object.entries({ a: 'ready', b: 'down' }).map(([ID, State]) => ({
    ID,
    Description: { Hostname: `host-${ID}` },
    Status: { State },
  }))
  const status = replyTo('GET /skep/v1/status', { services: [{ serviceId: 'w', serviceName: 'web', state }] })
  const facts = {
    services: [],
    states: (await call(answering(status), 'GET /skep/v1/status')).services,
    nodes: await call(answering(replyTo('GET /nodes', nodes)), 'GET /nodes'),
    tasks: await call(answering(replyTo('GET /tasks', tasks)), 'GET /tasks'),
  }
  return replicaRows(facts, withHistory).map((row) => [row.name, row.status, row.error].join(' ').trim())
}

test('a replica that is down shows its error, and earlier tasks show only on request', async () => {
  const tasks = ['10 a shutdown failed first', '10 a ready ready', '2 a shutdown failed second']
  assert.deepEqual(await rowsOf('failing', tasks), ['web.2 failed second', 'web.10 restarting first'])
  assert.deepEqual((await rowsOf('failing', tasks, true)).slice(2), ['web.10 failed first'])
})

test('a task on a dead node does not count as running', async () => {
  assert.deepEqual(await rowsOf('converged', ['0 a running running', '0 b running running']), [
    'web.host-a running',
    'web.host-b node down',
  ])
})

test('a service is stopped only when its tasks have ended', async () => {
  assert.deepEqual(await rowsOf('stopped', ['1 a shutdown running']), ['web.1 stopping'])
  assert.deepEqual(await rowsOf('stopped', ['1 a shutdown failed old']), ['web stopped'])
})
