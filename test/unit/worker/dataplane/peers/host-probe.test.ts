import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ProbeResponder } from '../../../../../src/worker/dataplane/peers/host-probe.js'
import { SimulatedEnv } from '../../../../lib/simulated-env.js'
import { ScriptedPrograms } from '../scripted-programs.js'

test("without notifications, the rule for managers' probes is loaded every 30 s until it is removed", async () => {
  const env = new SimulatedEnv()
  const programs = new ScriptedPrograms({ 'dport 1 ': new Error('refused') })
  const responder = new ProbeResponder(env, programs, undefined)
  const ports = () => programs.take().map((script) => /dport (\d+)/.exec(script)?.[1])
  for (const port of [1, 4789, 4789]) await responder.respondAs({ nodeId: 'n', port })
  await env.advanceAsync(60_000)
  assert.deepEqual(ports(), ['1', '4789', '4789', '4789'])
  await responder.remove()
  await env.advanceAsync(60_000)
  assert.deepEqual(ports(), [undefined])
  await responder.respondAs({ nodeId: 'n', port: 4789 })
  await responder.close()
  await env.advanceAsync(60_000)
  assert.deepEqual(ports(), ['4789'])
})
