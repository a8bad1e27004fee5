import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { backupCalls } from '../../../../src/wire/calls/backup-calls.js'
import { SimulatedEngine, SimWorld } from '../../../../src/worker/engine/index.js'
import { NodeBackups } from '../../../../src/worker/transfer/backups/node-backups.js'
import { NodeVolumes } from '../../../../src/worker/transfer/volumes/node-volumes.js'
import { calleeServing } from '../../../lib/calls.js'
import { realEnv as env } from '../../../lib/real-env.js'

test("the errors of skep.backup.before go to the node's log, and not to the leader", async (t) => {
  const engine = new SimulatedEngine(env, new SimWorld(env, { hostname: 'h', cpus: 1, memoryBytes: 1e9 }))
  const respond = <T>(body: T) => Promise.resolve({ status: 200, headers: {}, body })
  const stderr = Buffer.concat([Buffer.from([2, 0, 0, 0, 0, 0, 0, 6]), Buffer.from('secret')])
  t.mock.method(engine, 'call', () => respond(Buffer.from('{"Id":"1","Running":false,"ExitCode":3}')))
  t.mock.method(engine, 'stream', () => respond(Readable.from([stderr])))
  const warn = t.mock.method(env.log, 'warn')
  const backups = new NodeBackups(env, { engine, swarmFolder: '', archiveState: () => assert.fail() })
  const node = calleeServing('node', backups.handlers(new NodeVolumes(env, engine)))
  await assert.rejects(node.call(backupCalls.prepare, { containerId: 'db', command: 'dump' }), {
    message: /ended with code 3: see skepd's log on its node$/,
  })
  assert.deepEqual(warn.mock.calls[0]?.arguments[0], { containerId: 'db', stderr: 'secret' })
})
