import assert from 'node:assert/strict'
import { test } from 'node:test'
import { warnAboutGaps } from '../../../../src/features/https/manager/traffic.js'
import { TaskState } from '../../../../src/model/tasks/task-state.js'
import { endTask, openStack, service } from '../../manager/deployments/stack.js'

test('the counts of visitors have a gap after a restart of skepd or of the proxy', async (t) => {
  const shop = await openStack(t)
  const { h, deploy } = shop
  await deploy([service('proxy:1', { Labels: { 'skep.http.proxy': 'true' } })])
  const recentGaps = () => warnAboutGaps(h.store.view, h.store.clock.nowMs() - 1000)
  const gap = ['the proxy on node001 was not counted all the time']
  await h.updateNode('node001', {
    status: { state: 'ready', message: '', addr: '', sinceMs: h.store.clock.nowMs() },
  })
  assert.deepEqual(recentGaps(), gap)
  await h.run(2000)
  assert.deepEqual(recentGaps(), [])
  await endTask(shop, 'proxy', { state: TaskState.Failed })
  assert.deepEqual(recentGaps(), gap)
})
