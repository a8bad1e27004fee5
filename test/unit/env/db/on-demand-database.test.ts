import assert from 'node:assert/strict'
import { test } from 'node:test'
import { OnDemandDatabase, type SqlOp } from '../../../../src/env/db/index.js'
import { closeAfterIdleMs } from '../../../../src/env/db/on-demand-database.js'
import { settle, SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

const op = (sql: string): SqlOp[] => [{ sql, params: [] }]

async function open() {
  const env = new SimulatedEnv()
  const calls: string[] = []
  const disk = { isBroken: false, delayMs: 0 }
  const record = (call: string) => {
    calls.push(call)
    return new Promise<void>((resolve) => (disk.delayMs === 0 ? resolve() : env.after(disk.delayMs, resolve)))
  }
  const db = await OnDemandDatabase.open(env, async () => {
    await record('open')
    if (disk.isBroken) throw new Error('cannot open')
    return {
      path: 'tasks.db',
      write: (ops) => record(ops[0]?.sql ?? ''),
      read: () => Promise.resolve([]),
      close: () => record('close').then(() => void calls.push('closed')),
    }
  })
  return { env, db, calls, disk }
}

test('a database stops its thread only after a long time without calls', async () => {
  const { env, db, calls, disk } = await open()
  await env.advanceAsync(closeAfterIdleMs - 1000)
  disk.delayMs = 10_000
  const written = db.write(op('slow'))
  await settle()
  await env.advanceAsync(10_000)
  await written
  await env.advanceAsync(closeAfterIdleMs - 1)
  assert.deepEqual(calls, ['open', 'slow'])
  await env.advanceAsync(1)
  assert.deepEqual(calls, ['open', 'slow', 'close'])
})

test('calls wait until the former thread has closed the file, and keep their order', async () => {
  const { env, db, calls, disk } = await open()
  disk.delayMs = 100
  await env.advanceAsync(closeAfterIdleMs)
  const done = Promise.all([db.write(op('first')), db.write(op('second')), db.close()])
  await env.advanceAsync(1000)
  await done
  assert.deepEqual(calls, ['open', 'close', 'closed', 'open', 'first', 'second', 'close', 'closed'])
  await assert.rejects(db.write(op('late')), /tasks\.db is closed/)
})

test('a file that does not open fails the waiting call, and the next call tries again', async () => {
  const { env, db, calls, disk } = await open()
  await env.advanceAsync(closeAfterIdleMs)
  disk.isBroken = true
  await assert.rejects(db.write(op('lost')), /cannot open/)
  disk.isBroken = false
  await db.write(op('kept'))
  assert.deepEqual(calls.slice(3), ['open', 'open', 'kept'])
})
