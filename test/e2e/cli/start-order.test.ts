import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'

test('`up --no-recreate` starts stopped services in order', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(1)
  t.after(() => cluster.stop())
  const node = cluster.node(1)
  const file = join(node.skepd.dir, 'compose.yaml')
  const services = {
    db: { image: 'db', labels: { 'skep.sim.start': '2s' } },
    web: { image: 'web', depends_on: ['db'] },
  }
  writeFileSync(file, JSON.stringify({ name: 'shop', services }))
  for (const command of ['up --wait', 'stop', 'up --wait --no-recreate']) {
    const { code, stderr } = await skep(node, ['--file', file, ...command.split(' ')])
    assert.equal(code, 0, stderr)
  }
  const startedAtMs = async (name: string) => {
    const id = (await node.docker.ok(`ps --quiet --filter name=${name}`)).trim()
    return Date.parse((await node.docker.ok(`inspect --format {{.State.StartedAt}} ${id}`)).trim())
  }
  assert.ok((await startedAtMs('shop_db')) <= (await startedAtMs('shop_web')))
})
