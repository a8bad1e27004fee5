import assert from 'node:assert/strict'
import { test } from 'node:test'
import { standbyOnManager } from '../../../../src/features/standby/manager/index.js'
import { explainUnprotected } from '../../../../src/features/standby/manager/protection.js'
import { completeRecovery } from '../../../../src/manager/bootstrap.js'
import { createPair } from './pair.js'

test('a recovered swarm doubts its pairs, and keeps their label until it knows the primary', async () => {
  const { fixture, service, view, change } = await createPair()
  const recovery = { isFromBackup: false, finish: () => Promise.resolve() }
  await completeRecovery(fixture.store, recovery, [standbyOnManager])
  const pair = view.standbyPairs.get('db') ?? assert.fail()
  assert.equal(pair.sync, 'off')
  assert.match(explainUnprotected(view, pair) ?? '', /state went back/)

  const removeLabel = () => fixture.update(service, { ...service.spec, Labels: {} })
  await assert.rejects(removeLabel(), /either replica of db may have the newest rows/)
  await change({ isUnconfirmed: undefined })
  await removeLabel()
})

test('a pair that is in sync is not protected without a fresh proof', async () => {
  const { view, change } = await createPair()
  const explain = () => explainUnprotected(view, view.standbyPairs.get('db') ?? assert.fail())
  assert.equal(explain(), undefined)
  await change({ proof: 'no-commit' })
  assert.match(explain() ?? '', /its primary .*has committed no heartbeat/)
  await change({ proof: 'no-replay' })
  assert.match(explain() ?? '', /its standby .*has not replayed the last heartbeats/)
})
