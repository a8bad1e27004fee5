import assert from 'node:assert/strict'
import { PassThrough } from 'node:stream'
import { test } from 'node:test'
import { Observer } from '../../../../src/features/standby/worker/observer.js'
import type { EngineApi } from '../../../../src/worker/engine/api.js'
import { eventually } from '../../../lib/eventually.js'
import { runFor } from '../../../lib/fakes/run-for.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('after a pause, a server has a whole timeout to answer', async (t) => {
  const env = new SimulatedEnv()
  const body = new PassThrough()
  const State = { Status: 'paused' }
  const api: Partial<Record<keyof EngineApi, unknown>> = {
    read: async () => ({ Id: 'exec' }),
    open: async () => ({ body }),
    inspectContainer: async () => ({ State }),
  }
  const observer = new Observer(env, api as EngineApi, 'db')
  const stop = new AbortController()
  t.after(() => stop.abort())
  void observer.run(() => true, stop.signal)

  const line = Buffer.from(`${'a'.repeat(32)}||primary|primary||1 f t|0||\n`)
  body.write(Buffer.concat([Buffer.from([1, 0, 0, 0, 0, 0, 0, line.length]), line]))
  await eventually('the report', () => observer.report?.server === 'primary')
  await runFor(env, 8900)
  assert.equal(observer.report?.server, 'paused')

  State.Status = 'running'
  await runFor(env, 3000)
  assert.equal(observer.report?.server, 'paused')
  await runFor(env, 200)
  assert.equal(observer.report?.server, 'unresponsive')
})
