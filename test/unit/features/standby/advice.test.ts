import assert from 'node:assert/strict'
import { test } from 'node:test'
import { listVolumeNotes } from '../../../../src/manager/data/plan-notes.js'
import { waitText } from '../../../../src/manager/data/waits.js'
import { forecastRollout } from '../../../../src/manager/orchestrator/deployment.js'
import { suggestScratch } from '../../../../src/manager/problems/data.js'
import { forecastOutage } from '../../../../src/manager/problems/down-sites.js'
import { findNodeProblems } from '../../../../src/manager/problems/nodes.js'
import { aDatabase, aReplica, createPair } from './pair.js'

const copyOn = (nodeId: string) => ({ type: 'volume', source: 'data', nodeId, hostname: nodeId }) as const
const [standby, primary] = [copyOn('node1'), copyOn('node2')]

test('a standby is told to move only if a third node could take it', async () => {
  const { fixture, view } = await createPair()
  const advise = () => waitText(view, { kind: 'drained', copy: standby })
  assert.doesNotMatch(advise(), /volume move/)
  await fixture.addNode('node3')
  assert.match(advise(), /volume move/)
})

test("a refused move does not suggest forgetting the primary's data", async () => {
  const { fixture } = await createPair()
  await assert.rejects(
    fixture.control.moveVolume({ name: 'data', from: 'node1', to: 'node2', replace: false }),
    /need two nodes: choose a third$/,
  )
})

test('`skep volume use` does not take the primary from its files', async () => {
  const { fixture } = await createPair()
  await fixture.addNode('node3')
  const choice = { name: 'data', nodeId: 'node3', marker: { atMs: 0, hasFiles: true } }
  await assert.rejects(fixture.control.useVolume({ ...choice, from: 'node2' }), /db.2 is a primary/)
  await fixture.control.useVolume({ ...choice, from: 'node1' })
})

test('a database whose standby cannot take over is down without its primary', async () => {
  const { fixture, view, change } = await createPair()
  const forecast = () => forecastOutage(view, [fixture.get('tasks', 'task2')])
  assert.equal(forecast(), undefined)
  await change({ sync: 'off' })
  assert.match(forecast() ?? '', /db/)
})

test('a standby without a node is not told to scale down', async () => {
  const { view } = await createPair()
  const wait = { kind: 'duplicate', serviceName: 'db', volume: primary, server: 'replica' } as const
  assert.match(waitText(view, wait), /^each replica of db needs a node of its own: .*skep host add/)
})

test('only the loss of the primary is called a loss of data', async () => {
  const { view } = await createPair()
  assert.match(waitText(view, { kind: 'down', copy: standby }), /to copy the primary to another node$/)
  assert.match(waitText(view, { kind: 'down', copy: primary }), /to start without the data$/)
})

test("a dead node's remedy says that its data is only the standby's", async () => {
  const { fixture, view } = await createPair()
  await fixture.write((tx) =>
    tx.update('nodes', 'node1', { status: { state: 'down', message: '', addr: '' } }),
  )
  const facts = { parts: [], view, nowMs: 0, unixMs: 0, hasLeader: true, managerStatus: () => undefined }
  const [problem] = findNodeProblems(facts)
  assert.match(problem?.remedies.at(-1)?.text ?? '', /data in data, which only mirrors the primary/)
})

test('a database with a standby is never taken for scratch', async () => {
  const { service, view } = await createPair()
  const task = aReplica(service.id, 1, { spec: service.spec.TaskTemplate ?? assert.fail() })
  const dataWait = { kind: 'drained', copy: standby } as const
  assert.deepEqual(suggestScratch(view, { ...task, status: { ...task.status, dataWait } }), [])
})

test('a plan ties a database to a node only without its standby', async () => {
  const { view } = await createPair()
  assert.deepEqual(listVolumeNotes(view, [aDatabase({ Name: 'other' })], []), [])
  assert.deepEqual(listVolumeNotes(view, [aDatabase({ Labels: { 'skep.volume-copies': 'one' } })], []), [
    'db: the data in /var/lib/postgresql ties it to node2',
  ])
})

test('a plan that restarts the primary does not promise that nothing is down', async () => {
  const { fixture, service, view } = await createPair()
  const spec = { ...aDatabase({ Mode: { Replicated: { Replicas: 2 } } }, { Env: ['TZ=UTC'] }), Name: 'db' }
  const forecast = () => forecastRollout(view, { ...service, spec, specVersion: 99 }, () => false).downtime
  assert.equal(forecast(), 'switchover')
  await fixture.write((tx) => tx.remove('tasks', 'task1'))
  assert.equal(forecast(), 'temporary')
})
