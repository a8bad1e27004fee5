import assert from 'node:assert/strict'
import { join } from 'node:path'
import { test } from 'node:test'
import type { VolumeMoveResponse } from '../../../src/routes/schema/local-volumes.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { buildProgramsOf, findRelease } from '../../lib/release/history.js'

test(
  'a move and a rotation that 0.2.0 has begun end after the upgrade',
  { skip: needs('cli') },
  async (t) => {
    const program = join(buildProgramsOf(findRelease('0.2.0')), 'skepd.js')
    const cluster = await TestCluster.start(2, [], { program })
    t.after(() => cluster.stop())
    const manager = cluster.node(1)
    await cluster.init()
    // The task stops so slowly that the upgrade comes in the middle of the move.
    const slow = '--container-label skep.sim.stop=1h --stop-grace-period 30s --update-monitor 1ms'
    await manager.docker.ok(
      `service create -q --no-resolve-image --name db ${slow} --mount src=data,dst=/d postgres`,
    )
    await cluster.join(2, 'worker')
    await eventually('the worker', async () => (await cluster.list()).includes('node-2 ready active'))
    const request = async (method: 'GET' | 'POST', path: string) =>
      (await manager.skepd.request(method, `/skep/v1/volume-moves${path}`)).json() as VolumeMoveResponse
    const { id } = await request('POST', '?volume=data&to=node-2')
    await eventually('the stop', async () => (await request('GET', `/${id}`)).state === 'stopping')
    const rotation = await manager.skepd.request('POST', '/skep/v1/keys/rotate', { body: { step: 'root' } })
    assert.equal(rotation.status, 204)
    assert.equal((await request('GET', `/${id}`)).state, 'stopping')

    for (const { skepd } of cluster.nodes) await skepd.install(skepdPath)
    for (const operation of [id, 'rotate-keys']) {
      const { code, stdout, stderr } = await skep(manager, ['operation', 'watch', operation])
      t.diagnostic(stdout)
      assert.equal(code, 0, stdout + stderr)
    }
    assert.match(await cluster.node(2).docker.ok('ps'), /postgres/)
    await eventually('a green status', async () => (await skep(manager, ['status'])).code === 0)
  },
)
