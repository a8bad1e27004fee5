import assert from 'node:assert/strict'
import { existsSync, mkdirSync, mkdtempSync, readdirSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { SwarmDirectory } from '../../../../src/node/membership/state-file.js'
import { realEnv } from '../../../lib/cluster/real-env.js'

const state = { listenAddr: '0.0.0.0:2377', advertiseAddr: '10.0.0.1:2377', dataPathAddr: '', localAddr: '' }

function directory(t: TestContext): SwarmDirectory {
  const root = mkdtempSync(join(tmpdir(), 'skep-state-'))
  t.after(() => rmSync(root, { recursive: true }))
  return new SwarmDirectory(realEnv.files, root)
}

test('a swarm directory is valid only once it is marked as complete', async (t) => {
  const swarm = directory(t)
  await swarm.begin()
  writeFileSync(swarm.keyFile, 'key')
  await swarm.writeState(state)
  assert.ok(swarm.isIncomplete)
  // The next attempt deletes the files of the interrupted one.
  await swarm.begin()
  assert.ok(!existsSync(swarm.keyFile))
  assert.equal(swarm.readState(), undefined)
  await swarm.writeState(state)
  await swarm.complete()
  assert.ok(!swarm.isIncomplete)
  assert.deepEqual(swarm.readState(), state)
  await swarm.wipe()
  assert.deepEqual(readdirSync(swarm.path), [])
})

test("a directory with a swarm's data is not mistaken for an unfinished attempt", async (t) => {
  const swarm = directory(t)
  mkdirSync(swarm.certificates, { recursive: true })
  writeFileSync(join(swarm.certificates, 'swarm-node.crt'), 'certificate')
  await assert.rejects(swarm.begin(), /holds the data of a swarm, but its node-state.json is missing/)
  assert.ok(existsSync(join(swarm.certificates, 'swarm-node.crt')))
})

test('a state whose managers have no address is damaged', (t) => {
  const swarm = directory(t)
  swarm.create()
  writeFileSync(
    join(swarm.path, 'node-state.json'),
    JSON.stringify({ ...state, managers: [{ nodeId: 'm' }] }),
  )
  assert.throws(() => swarm.readState(), /it is not a node's state/)
})

test('temporary backup copies are deleted after a crash', async (t) => {
  const swarm = directory(t)
  await swarm.removeLeftovers()
  swarm.create()
  writeFileSync(swarm.backupCopy('x'), 'copy')
  writeFileSync(swarm.managerDatabase, 'database')
  await swarm.removeLeftovers()
  assert.deepEqual([existsSync(swarm.backupCopy('x')), existsSync(swarm.managerDatabase)], [false, true])
})
