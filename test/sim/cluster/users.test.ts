import assert from 'node:assert/strict'
import { randomBytes } from 'node:crypto'
import { test } from 'node:test'
import { createCsr, computeFingerprint, generateKey, publicKeyDer } from '../../../src/ca/index.js'
import { requireCluster } from '../../../src/model/cluster/cluster-of.js'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { stackLabel } from '../../../src/model/stacks/stack.js'
import { seeds } from '../seeds.js'
import type { Cluster } from './cluster.js'
import { faults } from './faults.js'
import { Invariants } from './invariants.js'
import { Operator } from './operator.js'
import * as program from './program.js'
import { simulateHistory } from './simulation.js'
import { pause } from './world.js'

const build = { ...program, clusterVersion: latestClusterVersion }
const key = generateKey({ randomBytes })
const ci = { name: 'ci', from: '203.0.113.7', fingerprint: computeFingerprint(publicKeyDer(key)) }

async function addDeployer(cluster: Cluster): Promise<void> {
  const added = await cluster.call('add ci', async ({ view, control }) => {
    const { version, spec } = requireCluster(view)
    const rotation = { rotateWorkerToken: false, rotateManagerToken: false, rotateManagerUnlockKey: false }
    await control.updateSwarm({
      version,
      spec: { ...spec, Labels: { 'skep.access.listen': ':2376' } },
      ...rotation,
    })
    const user = {
      name: 'ci',
      role: 'deploy',
      stacks: ['shop'],
      lifetimeMs: 86_400_000,
      replace: false,
    } as const
    await control.addUser({ ...user, csrPem: createCsr(key) })
  })
  assert.ok(added)
}

async function play(cluster: Cluster): Promise<void> {
  const { world } = cluster
  const operator = new Operator(cluster, new Invariants(cluster))
  await operator.init(build)
  for (const role of ['manager', 'manager'] as const) await operator.join(build, role)
  await addDeployer(cluster)

  const acknowledged: string[] = []
  let serial = 0
  const write = async (stack: string) => {
    const Name = `${stack}_${++serial}`
    const spec = { Name, Labels: { [stackLabel]: stack }, Data: 'YQ==' }
    if (await cluster.call(Name, ({ access }) => access.controlAs(ci).createConfig({ spec })))
      acknowledged.push(Name)
  }
  for (const name of ['kill', 'isolation', 'power loss', world.chance.pick(Object.keys(faults))]) {
    const writes = Array.from({ length: 30 }, async (_, at) => {
      await pause(world, world.chance.below(world.chance.pick([200, 8000])))
      await write(at % 3 === 0 ? 'other' : 'shop')
    })
    await pause(world, world.chance.below(200))
    const repair = faults[name]?.(cluster, cluster.leader ?? world.chance.pick(cluster.machines))
    await pause(world, 6000)
    await repair?.()
    await Promise.all(writes)
    await pause(world, 15_000)
  }
  assert.ok(await cluster.call('remove ci', ({ control }) => control.removeUser({ name: 'ci' })))
  const count = acknowledged.length
  for (let attempt = 0; attempt < 6; attempt++) await write('shop')
  assert.equal(acknowledged.length, count, 'a removed user has written')
  await pause(world, 5000)

  assert.ok(count > 10, `only ${count} writes were acknowledged`)
  for (const { view } of cluster.managers) {
    const stored = view.configs.list().map(({ spec }) => spec.Name)
    const recorded = view.audit.list().filter(({ result }) => result === 'ok')
    assert.deepEqual(
      acknowledged.filter((name) => !stored.includes(name)),
      [],
    )
    assert.deepEqual(
      stored.filter((name) => !name.startsWith('shop_')),
      [],
    )
    assert.deepEqual(
      recorded.map(({ action }) => action).sort(),
      stored.map((name) => `create config ${name}`).sort(),
    )
    assert.ok(view.audit.size > recorded.length, 'no refusal has a record')
  }
}

test("each of a deployer's writes has exactly one audit record, while leaders fail", async () => {
  for (const seed of seeds(1, 12)) {
    const { failure } = await simulateHistory(seed, play)
    assert.equal(failure, undefined, `seed ${seed}: ${failure}`)
  }
})
