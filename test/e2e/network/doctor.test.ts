import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { Examination } from '../../../src/routes/schema/types.js'
import { TestCluster, type ClusterNode } from '../../lib/cluster/cluster.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

test('`skep doctor` examines one node, or all through a manager', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(3)
  t.after(() => cluster.stop())
  const [manager, worker, lost] = [cluster.node(1), cluster.node(2), cluster.node(3)]
  const examine = async (node: ClusterNode, ...flags: readonly string[]) => {
    const { code, stdout } = await skep(node, ['doctor', '--format', 'json', ...flags])
    return { code, ...(JSON.parse(stdout) as Examination) }
  }
  /** Ignores findings about the disk, which other tests keep busy. */
  const faults = ({ nodes }: Examination) =>
    nodes.map(({ hostname, findings }) => [
      hostname,
      findings.filter(({ check, result }) => result !== 'ok' && !check.startsWith('disk')),
    ])

  const healthy = await examine(manager, '--all')
  assert.deepEqual(faults(healthy), [
    ['node-1', []],
    ['node-2', []],
    ['node-3', []],
  ])
  assert.equal(healthy.code, 0)
  const checked = healthy.nodes.map(({ findings }) => findings.map(({ check }) => check))
  assert.ok(checked[0]?.includes('quorum') && !checked[0].includes('managers'))
  assert.ok(checked[1]?.includes('managers') && !checked[1].includes('quorum'))
  assert.deepEqual(faults(await examine(worker)), [['node-2', []]])

  const refused = await skep(worker, ['doctor', '--all'])
  assert.equal(refused.code, 1)
  assert.match(refused.stderr, /This node is not a swarm manager/)

  await lost.skepd.kill()
  const { code, stdout } = await skep(manager, ['doctor', '--all'])
  assert.equal(code, 1)
  assert.match(stdout, /^node-2: \d+ checks ok$/m)
  assert.match(stdout, /^ {2}fail {2}node +node-3 cannot be reached: .*\n +Start skepd there: /m)
})
