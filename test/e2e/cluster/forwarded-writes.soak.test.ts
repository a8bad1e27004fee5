import assert from 'node:assert/strict'
import { test } from 'node:test'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { installGauges } from '../../lib/fuzz/gauge.js'
import { needs } from '../../lib/needs.js'

test('a follower does not keep forwarded writes in memory', { skip: needs('cli') }, async (t) => {
  const { gaugeOf } = await installGauges(t)
  const cluster = await TestCluster.swarm(2, { managers: 2 })
  t.after(() => cluster.stop())
  const { skepd } = cluster.node(2)
  const config = { Name: 'taken', Data: Buffer.alloc(225_000).toString('base64') }
  const write = async (count: number, status: number) => {
    for (let done = 0; done < count; done++) {
      const response = await skepd.request('POST', '/configs/create', { body: config })
      assert.equal(response.status, status, response.text)
    }
  }
  // The resident size would include garbage that V8 has not collected yet.
  const gauge = await gaugeOf(skepd.pid)
  await write(1, 201)
  // The leader refuses these writes as conflicts, so they add nothing to the store.
  await write(300, 409)
  const before = await gauge.usedBytes(true)
  await write(1000, 409)
  const grown = (await gauge.usedBytes(true)) - before
  t.diagnostic(`it grew by ${grown} bytes`)
  assert.ok(grown < 50_000_000, `it grew by ${grown} bytes`)
  assert.doesNotMatch(skepd.log(), /MaxListenersExceeded/)
})
