import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { RouteResponse } from '../../../src/routes/schema/index.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { reservePort } from '../../lib/cluster/reserve-port.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { addUser, callAs, callAsRoot, ok, type ApiCall } from '../../lib/cluster/users.js'
import { createOtherStack, marker, shopService } from '../../lib/attacks/escapes.js'

type Deployed = RouteResponse<'POST /skep/v1/stacks/{id}'>
type Stack = RouteResponse<'GET /skep/v1/stacks/{id}'>
type Removal = RouteResponse<'DELETE /skep/v1/stacks/{id}'>

const shop = '/skep/v1/stacks/shop'
const Labels = { [stackLabel]: 'shop' }

/** Returns a stack with one task and one volume on each node, and a service whose release varies. */
function release(tag: number, behaviour: Readonly<Record<string, string>> = {}) {
  const Mounts = [{ Type: 'volume', Source: 'shop_data', Target: '/data', VolumeOptions: { Labels } }]
  const services = [
    shopService('shop_db', {
      Mode: { Replicated: { Replicas: 3 } },
      container: { Mounts },
      task: { Placement: { MaxReplicas: 1 } },
    }),
    shopService('shop_web', {
      Mode: { Replicated: { Replicas: 1 } },
      container: { Image: `web:${tag}`, Labels: behaviour },
      task: { Placement: { Constraints: ['node.hostname==node-2'] } },
    }),
  ]
  return {
    services: services.map((spec) => ({ ...spec, UpdateConfig: { Monitor: 200e6 } })),
    networks: [{ Name: 'shop_default', Labels }],
    secrets: [{ Name: 'shop_key', Labels, Data: 'eA==' }],
  }
}

test('a deployer runs a stack through the API of three managers', { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(3, { managers: 3 })
  t.after(() => cluster.stop())
  const port = await reservePort()
  await skep(cluster.node(1), ['label', `skep.access.listen=:${port}`])
  const tls = await addUser(cluster.node(1).skepd, 'ci', 'deploy', ['shop'])
  const via = (number: number, key?: string) =>
    callAs(tls, { host: cluster.node(number).address, port }, key ? { 'Idempotency-Key': key } : {})
  const [ci, admin] = [via(2), callAsRoot(cluster.node(2).skepd)]
  for (const number of [2, 3]) await eventually('the port', () => ok(via(number), 'GET', '/skep/v1/whoami'))
  await createOtherStack(admin, 0)

  const deploy = (call: ApiCall, query: string, body: object) =>
    ok<Deployed>(call, 'POST', `${shop}/specs?${query}`, body)
  const brief = ({ number, status, message }: Deployed) => [number, status, message]
  const onNodes = async (line: string) =>
    (await Promise.all(cluster.nodes.map(({ docker }) => docker.ok(line))))
      .join('')
      .split('\n')
      .filter(Boolean)
      .sort()
  const latest = async () =>
    (await ok<RouteResponse<'GET /skep/v1/stacks/{id}/history'>>(ci, 'GET', `${shop}/history`)).deployments[0]
      ?.number

  await t.test('it follows a deployment, and sees only its own stack', async () => {
    const first = await deploy(via(2, 'one'), 'message=first', release(1))
    assert.deepEqual(brief(first), [1, 'running', 'first'])
    const { text } = await ci('GET', `/skep/v1/deployments/${first.deploymentId}/watch`)
    assert.deepEqual(brief(JSON.parse(text.trim().split('\n').at(-1) ?? '') as Deployed), [
      1,
      'converged',
      'first',
    ])
    assert.deepEqual(await ok(ci, 'GET', '/skep/v1/stacks'), {
      stacks: [
        {
          stackName: 'shop',
          state: 'converged',
          serviceNames: ['shop_db', 'shop_web'],
          deploymentId: first.deploymentId,
          message: 'first',
        },
      ],
    })
    for (const name of [marker, 'absent']) {
      assert.equal((await ci('POST', `/skep/v1/stacks/${name}/stop`)).status, 403)
      assert.equal((await ci('POST', `/skep/v1/stacks/${name}/remove/plan?volumes=true`)).status, 403)
      assert.equal((await ci('POST', `/skep/v1/services/${name}_web/restart`)).status, 404)
    }
  })

  let rollback = ''
  await t.test('a bad release has a cause, and a repeated rollback stays where it is', async () => {
    const {
      deploymentId,
      status,
      cause,
      rollbackTo = '',
    } = await deploy(ci, 'wait=true', release(2, { 'skep.sim.start': 'fail' }))
    assert.deepEqual(
      [status, cause?.kind, cause?.serviceName, cause?.hostname, rollbackTo.split('.')[1]],
      ['failed', 'start-failed', 'shop_web', 'node-2', '1'],
    )
    rollback = `${shop}/rollback?from=${deploymentId}&to=${rollbackTo}`
    for (const call of [via(2, 'back'), via(3, 'back')])
      assert.deepEqual(brief(await ok(call, 'POST', `${rollback}&wait=true`)), [3, 'converged', 'first'])
    assert.equal((await ci('POST', rollback)).status, 409)
  })

  await t.test('a wait outlasts an election, and a late repeat undoes nothing', async () => {
    const waiting = deploy(ci, 'wait=true', release(4, { 'skep.sim.start': '2s' }))
    await eventually('the deployment', async () => (await latest()) === 4)
    await cluster.node(1).skepd.restart('SIGKILL')
    assert.equal((await waiting).status, 'converged')
    assert.equal((await deploy(via(3, 'one'), 'message=first&wait=true', release(1))).number, 1)
    await ok(via(3, 'back'), 'POST', rollback)
    await assert.rejects(deploy(via(3, 'one'), 'message=first', release(5)), /400.*used for another request/)
    assert.equal(await latest(), 4)
  })

  await t.test('a stopped stack is no problem, and a repeated restart restarts once', async () => {
    const stopped = await ok<Stack>(ci, 'POST', `${shop}/stop?wait=true`)
    assert.deepEqual(
      [stopped.state, stopped.outcome, stopped.problems, await onNodes('ps -q')],
      ['stopped', 'converged', [], []],
    )
    assert.equal((await ok<Stack>(ci, 'POST', `${shop}/start?wait=true&timeoutSeconds=0`)).outcome, 'running')
    assert.equal((await ok<Stack>(ci, 'GET', `${shop}?wait=true`)).outcome, 'converged')
    const restart = async (number: number) => {
      const before = await onNodes('ps -q')
      await ok(via(number, 'again'), 'POST', '/skep/v1/services/shop_db/restart?wait=true')
      return (await onNodes('ps -q')).filter((id) => !before.includes(id)).length
    }
    assert.deepEqual([await restart(2), await restart(3), await latest()], [3, 0, 4])
  })

  await t.test('a removal deletes volumes only on request, and says if a node still has one', async () => {
    const remove = async (query: string, method = 'DELETE', path = shop) => {
      const { changes, volumes } = await ok<Removal>(ci, method, `${path}?${query}`)
      return [
        ...changes.map((one) => `${one.action} ${one.kind}`),
        ...volumes.map((one) => `${one.action} ${one.hostname}`),
      ]
    }
    const objects = ['service', 'service', 'network', 'secret'].map((kind) => `remove ${kind}`)
    assert.deepEqual(await remove('volumes=true', 'POST', `${shop}/remove/plan`), [
      ...objects,
      ...[1, 2, 3].map((n) => `remove node-${n}`),
    ])
    const { basis } = await ok<{ readonly basis: string }>(ci, 'POST', `${shop}/remove/plan`)
    await assert.rejects(remove(`volumes=true&basis=${basis}`), /409.*has another volume to delete/)
    assert.deepEqual(await remove(`wait=true&basis=${basis}`), objects)
    assert.deepEqual([await onNodes('ps -q'), (await onNodes('volume ls -q')).length], [[], 3])

    await deploy(ci, 'wait=true', release(1))
    await Promise.all([2, 3, 2, 3].map((number) => ok(via(number, 'down'), 'DELETE', `${shop}?volumes=true`)))
    assert.deepEqual(await onNodes('volume ls -q'), [])
    assert.equal((await deploy(ci, 'wait=true', release(1))).status, 'converged')
    await assert.rejects(deploy(via(3, 'one'), 'message=first', release(1)), /404.*deployment \S+ not found/)
    assert.equal((await admin('POST', '/skep/v1/stacks//stop')).status, 404)
    assert.equal((await via(3, 'down')('DELETE', `${shop}?volumes=true`)).status, 409)

    await remove('wait=true')
    assert.equal((await via(3, 'down')('DELETE', `${shop}?volumes=true`)).status, 409)
    await cluster.node(1).skepd.terminate()
    await assert.rejects(remove('volumes=true'), /503.*volume shop_data is still on node-1/)
    await cluster.node(1).skepd.restart()
    assert.deepEqual(await eventually('the last volume', () => remove('volumes=true')), ['remove node-1'])
    assert.doesNotMatch((await admin('GET', '/skep/v1/status')).text, /shop/)
    for (const call of [ci, via(2, 'gone'), via(3, 'gone')])
      assert.equal((await call('DELETE', `${shop}?volumes=true`)).status, 404)
  })
})
