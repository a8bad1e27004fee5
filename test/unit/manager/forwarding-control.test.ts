import assert from 'node:assert/strict'
import { test } from 'node:test'
import { createControl } from '../../../src/manager/control/index.js'
import { findLocalNetworks } from '../../../src/manager/control/services/resolve-networks.js'
import {
  applyForwarded,
  forwardingControl,
  gatedControl,
  extractServiceSpec,
} from '../../../src/manager/forwarding-control.js'
import { defaultSwarmSpec } from '../../../src/model/cluster/cluster-defaults.js'
import { inventFeature } from '../../lib/fakes/invented-feature.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { Fixture } from './control/fixture.js'

const specWith = (...networks: readonly string[]) => ({
  Name: 'web',
  TaskTemplate: {
    ContainerSpec: { Image: 'a' },
    Networks: networks.map((Target) => ({ Target })),
  },
})

/** A follower whose engine has the network `mine`, and a leader whose engine has `theirs`. */
async function cluster() {
  const env = new SimulatedEnv(1)
  const store = instantStore(env)
  await store.update((tx) => {
    tx.create('networks', { id: 'overlay-id', spec: { Name: 'overlay', Driver: 'overlay' } })
  })
  const asked: string[] = []
  const findLocalNetwork = (name: string) => {
    asked.push(name)
    return Promise.resolve(name === 'mine' ? 'mine' : undefined)
  }
  const controlFor = (find: (name: string) => Promise<string | undefined>) =>
    createControl(env, store, { findLocalNetwork: find })
  const leader = controlFor((name) => Promise.resolve(name === 'theirs' ? 'theirs' : undefined))
  const follower = forwardingControl(
    leader,
    () => false,
    async (name, args) => {
      const localNetworks = await findLocalNetworks(
        { store, findLocalNetwork },
        extractServiceSpec(name, args),
      )
      // Round-trips the call through JSON, as the network does.
      return applyForwarded(controlFor, JSON.parse(JSON.stringify({ name, args, localNetworks })))
    },
  )
  return { store, follower, asked }
}

test('a forwarded write is checked against the networks of the node that received it', async () => {
  const { follower } = await cluster()
  await assert.rejects(follower.createService({ spec: specWith('mine') }), {
    code: 'PermissionDenied',
    message: /^The network mine cannot be used with services\./,
  })
  await assert.rejects(follower.createService({ spec: specWith('theirs') }), {
    code: 'Unknown',
    message: 'network theirs not found',
  })
})

test('the engine is not asked about networks of the cluster', async () => {
  const { follower, store, asked } = await cluster()
  const { id } = await follower.createService({ spec: specWith('overlay') })
  assert.equal(store.view.services.get(id)?.spec.TaskTemplate?.Networks?.[0]?.Target, 'overlay-id')
  await follower.createConfig({ spec: { Name: 'c', Data: 'eA==' } })
  assert.deepEqual(asked, [])
})

test('only known writes can be forwarded', async () => {
  const { store } = await cluster()
  const control = createControl(new SimulatedEnv(1), store)
  for (const name of ['', 'toString'])
    assert.throws(() => applyForwarded(() => control, { name, localNetworks: {} }), { code: 'Unimplemented' })
})

test('the writes and labels of the next cluster version are refused until the swarm has it', async (t) => {
  inventFeature(t, { writes: ['requestRebalance'], labels: ['next'] })
  const env = new SimulatedEnv(1)
  const store = instantStore(env)
  const control = gatedControl(createControl(env, store, {}), store.view)
  const create = (Labels: Record<string, string>, ofContainer: Record<string, string>) =>
    control.createService({
      spec: { Name: 'web', Labels, TaskTemplate: { ContainerSpec: { Image: 'a', Labels: ofContainer } } },
    })
  const refusal = /an invented feature needs cluster version/
  await assert.rejects(control.requestRebalance({ ids: [] }), refusal)
  await assert.rejects(create({ next: '' }, {}), refusal)
  await assert.rejects(create({}, { next: '' }), refusal)
  await create({ other: '' }, {})
  assert.equal(store.view.services.size, 1)
})

test('skep.allow cannot name an option that a manager does not know yet', async () => {
  const fixture = new Fixture()
  await fixture.addCluster({ clusterVersion: 1 })
  const allow = (options: string) =>
    gatedControl(fixture.control, fixture.store.view).updateSwarm({
      version: fixture.get('clusters', 'clusterid').version,
      spec: { ...defaultSwarmSpec, Labels: { 'skep.allow': options } },
      rotateWorkerToken: false,
      rotateManagerToken: false,
      rotateManagerUnlockKey: false,
    })
  await assert.rejects(allow('devices, runtime'), /skep\.runtime needs cluster version 2/)
  await allow('devices')
  await allow('all')
})
