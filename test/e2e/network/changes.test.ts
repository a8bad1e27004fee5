import assert from 'node:assert/strict'
import { suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { skip, useLoadedService } from './loaded-service.js'

suite('connections every 15 ms', { skip }, () => {
  const { host, skepd, docker, settles, tasksOn, update, scale, isListed, losesNothing, recovers } =
    useLoadedService(15)

  test('a rolling update that stops first', (t) => losesNothing(t, () => update('--force')))

  test('a drained node', async (t) => {
    const drained = host(3)
    assert.notEqual(await tasksOn(drained), 0, (await docker('service ps --no-trunc web')) + skepd(1).log())
    await losesNothing(t, async () => {
      await docker('node update --availability drain node-3')
      await eventually('no task to stay', async () => (await tasksOn(drained)) === 0)
      await settles(3)
    })
  })

  test('fewer replicas', async (t) => {
    await docker('node update --availability active node-3')
    await scale(4)
    await losesNothing(t, () => scale(2))
  })

  test('a change of leader', async (t) => {
    const first = host(1)
    assert.ok(await isListed('node-1_Ready_Leader'))
    assert.equal(await tasksOn(first), 1)
    await losesNothing(t, async () => {
      await skepd(1).kill()
      await eventually('another leader', () => isListed('_Leader'))
      await eventually('the node to be disconnected', () => isListed('node-1_Disconnected'))
      await skepd(1).restart()
      await eventually('the node to be ready', () => isListed('node-1_Ready'))
      await settles(2)
    })
    assert.equal(await tasksOn(first), 1)
  })

  test('a host whose link is cut', async (t) => {
    await scale(4)
    const lost = host(3)
    assert.notEqual(await tasksOn(lost), 0)
    try {
      await recovers(t, () => lost.cut('both'))
    } finally {
      lost.heal()
    }
    await eventually('the node to be ready', () => isListed('node-3_Ready'))
  })
})
