import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { OperationResponse } from '../../../src/routes/schema/long-operations.js'
import type { DrainPlan } from '../../../src/routes/schema/placement.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { skep } from '../../lib/clients/skep-cli.js'

test('skep drain on simulated engines', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.start(3)
  t.after(() => cluster.stop())
  const { docker } = cluster.node(1)
  await cluster.init(1, ['--availability', 'drain'])
  await cluster.join(2, 'worker')
  const create = 'service create -q --update-monitor 1ms --no-resolve-image'
  await docker.ok(`${create} --name db --mount src=data,dst=/d postgres`)
  await docker.ok(`${create} --name web --container-label skep.sim.stop=1s nginx`)
  // The path of a removed service must not hold up a drain.
  await docker.ok(`${create} --name gone --mount type=bind,src=/srv/gone,dst=/d busybox`)
  await docker.ok('service rm gone')
  await cluster.join(3, 'worker')

  const drain = async (line: string, expectedCode = 0) => {
    const { code, stdout, stderr } = await skep(cluster.node(1), ['drain', ...line.split(' ')])
    assert.equal(code, expectedCode, stdout + stderr)
    return stdout + stderr
  }
  const running = async (number: number) =>
    (await cluster.node(number).docker.ok('ps --format {{.Image}}'))
      .split(/\W\w*\n/)
      .filter(Boolean)
      .sort()
  const activate = (name: string) => docker.ok(`node update --availability active ${name}`)

  await t.test('--wait ends when no container runs, and the database waits for its volume', async () => {
    assert.match(
      await drain('--wait node-2'),
      /^db\S+ will wait: volume data is on node-2\nweb\S+ will move\n/,
    )
    assert.deepEqual(await running(2), [])
  })

  await t.test('it refuses to strand a task, and its remedy drains the node anyway', async () => {
    await docker.ok(`${create} --name stuck --constraint node.hostname==node-3 redis`)
    assert.match(
      await drain('--wait node-3', 1),
      /^No other node can run stuck.* did not drain node-3.*docker node update --availability drain node-3/m,
    )
    assert.deepEqual(await running(3), ['nginx', 'redis'])
    await docker.ok('node update --availability drain node-3')
    await drain('--wait node-3')
    assert.deepEqual(await running(3), [])
    await docker.ok('service rm stuck')
    await activate('node-3')
  })

  await t.test('--move-data takes the volume from a node that is already drained', async () => {
    const { stdout } = await skep(
      cluster.node(1),
      'drain --move-data --dry-run --format json node-2'.split(' '),
    )
    const { moves } = JSON.parse(stdout) as DrainPlan
    assert.deepEqual(
      moves[0]?.targets.map(({ hostname }) => hostname),
      ['node-3'],
    )
    assert.match(await drain('--move-data --wait node-2'), /^Moved data from node-2 to node-3/m)
    assert.ok((await running(3)).includes('postgres'))
    assert.doesNotMatch(await drain('--move-data --wait node-2'), /data/)
  })

  await t.test('the node keeps its tasks if a volume has no target, or the target refuses', async () => {
    assert.match(await drain('--move-data node-3', 1), /Cannot move data of db.1: no other node is ready/)
    await activate('node-2')
    await cluster.node(2).docker.ok('run -d --name box --mount src=data,dst=/d busybox')
    assert.match(await drain('--move-data --dry-run node-3', 1), /Cannot move data .*in use by container box/)
    assert.match(await drain('--move-data node-3', 1), /in use by container box[^]*did not drain it/)
    assert.ok((await cluster.list()).includes('node-3 ready active'))
    assert.ok((await running(3)).includes('postgres'))
  })

  await t.test('a volume moves back over its old copy', async () => {
    await cluster.node(2).docker.ok('rm -f box')
    assert.match(
      await drain('--move-data --wait node-3'),
      /^data of db.1 will move to node-2, which keeps its old/,
    )
    assert.deepEqual(await running(3), [])
    await eventually('a good status', async () => (await skep(cluster.node(1), ['status'])).code === 0)
  })

  await t.test('a program drains a node with its data by one call, and waits once', async () => {
    await activate('node-3')
    const { skepd } = cluster.node(1)
    const started = await skepd.request('POST', '/skep/v1/nodes/node-2/drain?moveData=true')
    const { operationId } = started.json() as { operationId: string }
    const ended = await skepd.request('GET', `/skep/v1/operations/${operationId}?wait=true`)
    const { state, message, childIds } = ended.json() as OperationResponse
    assert.deepEqual([state, message, childIds.length], ['done', 'No task runs on node-2', 1])
    assert.deepEqual([await running(2), await running(3)], [[], ['nginx', 'postgres']])
    assert.match(
      (await skep(cluster.node(1), ['operation', 'ls'])).stdout,
      new RegExp(`^${operationId} +drain +node-2 +\\w.* done `, 'm'),
    )
    assert.match((await skep(cluster.node(1), ['audit'])).stdout, /drain node node-2 with its data/)

    const refusal = await skepd.request('POST', '/skep/v1/nodes/node-3/drain')
    assert.equal(refusal.status, 400)
    assert.match(JSON.stringify(refusal.json()), /No other node can run web/)
  })

  await t.test('a script starts a move, and gets its outcome and its refusals as JSON', async () => {
    await activate('node-2')
    const run = async (line: string) =>
      JSON.parse((await skep(cluster.node(1), [...line.split(' '), '--format', 'json'])).stdout) as Record<
        string,
        string
      >
    const { id, state } = await run('volume move data node-2 --replace')
    assert.equal(state, 'done')
    const { code, message } = await run(`operation cancel ${id}`)
    assert.deepEqual([code, message], ['FailedPrecondition', `operation ${id} has already ended: it is done`])
  })

  await t.test('--wait fails if the node cannot report the end of its tasks', async () => {
    await cluster.takeDown(3)
    assert.match(await drain('--wait node-3', 1), /node-3 is down, so nobody knows/)
  })
})
