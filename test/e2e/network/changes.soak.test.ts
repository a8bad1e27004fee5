import assert from 'node:assert/strict'
import { afterEach, suite, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { skip, useLoadedService } from './loaded-service.js'

suite('connections every 5 ms', { skip }, () => {
  const { host, skepd, settles, tasksOn, update, scale, isListed, losesNothing, recovers } =
    useLoadedService(5)

  // This warning tells a node that was too busy to drain from a fault in the draining.
  afterEach(() => {
    const lines = [1, 2, 3].flatMap((number) => skepd(number).log().split('\n'))
    for (const line of lines) if (line.includes('stopping these containers anyway')) console.log(line)
  })

  test('a rolling update that stops first', (t) => losesNothing(t, () => update('--force')))

  test('a rolling update that starts first, to a server that listens late', (t) =>
    losesNothing(t, () =>
      update(
        '--update-order=start-first',
        '--label-add=skep.drain-delay=500ms',
        '--entrypoint=sh -c "sleep 1; exec /whoami 80"',
      ),
    ))

  test('a host whose link is cut', async (t) => {
    await scale(4)
    const lost = host(3)
    assert.notEqual(await tasksOn(lost), 0)
    try {
      assert.ok(await recovers(t, () => lost.cut('both')), 'the outage was too long')
    } finally {
      lost.heal()
    }
    await eventually('the node to be ready', () => isListed('node-3_Ready'))
    await settles(4)
  })

  test('a host that is killed', async (t) => {
    await scale(6)
    const lost = host(3)
    assert.notEqual(await tasksOn(lost), 0, [1, 2, 3].map((number) => skepd(number).log()).join('\n'))
    assert.ok(await recovers(t, () => lost.losePower()), 'the outage was too long')
  })
})
