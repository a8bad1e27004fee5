import assert from 'node:assert/strict'
import { once } from 'node:events'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { LocalExecs, maxExecs } from '../../../src/routes/local-execs.js'

const ended = { OpenStdout: true, OpenStderr: false, Pid: 7, CanRemove: false }

/** The engine describes each exec as `exec`. */
function execsOf(exec: object) {
  const body = Buffer.from(JSON.stringify(exec))
  const headers = { 'content-type': 'application/json' }
  const execs = new LocalExecs({ call: () => Promise.resolve({ status: 200, headers, body }) })
  return {
    start: async (id: string) => {
      const client = new PassThrough()
      await execs.admit(`/exec/${id}/start`, client)
      return client
    },
    inspect: (id: string) => execs.admit(`/exec/${id}/json`, new PassThrough()),
  }
}

test('an exec whose output went to an earlier skepd is not found, on Docker and on Podman', async () => {
  for (const exec of [ended, { ...ended, Pid: 0, CanRemove: true }])
    await assert.rejects(execsOf(exec).inspect('a'), { code: 'NotFound' })
})

test('an exec that has not started, or has no output, can be inspected', async () => {
  for (const exec of [
    { ...ended, Pid: 0 },
    { ...ended, OpenStdout: false },
  ])
    await execsOf(exec).inspect('a')
})

test('a long exec keeps its exit code, however many others start meanwhile', async () => {
  const { start, inspect } = execsOf(ended)
  const client = await start('a')
  for (let id = 0; id < maxExecs; id++) await start(String(id))
  await once(client.end(), 'finish')
  await inspect('a')
  await assert.rejects(inspect('0'), { code: 'NotFound' })
})
