import assert from 'node:assert/strict'
import { once } from 'node:events'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { KeyReadWriter, nodeTlsOptions, type NodeRole } from '../../../src/ca/index.js'
import { silentLog } from '../../../src/env/log.js'
import { HostCleanup } from '../../../src/node/host/host-cleanup.js'
import { Membership } from '../../../src/node/membership/membership.js'
import { admit, type AdmissionOptions } from '../../../src/node/roles/witness-admission.js'
import { WitnessDirectory, type WitnessState } from '../../../src/node/roles/witness-directory.js'
import { WitnessMember } from '../../../src/node/roles/witness-member.js'
import { WorkerRole } from '../../../src/node/roles/worker.js'
import type { SavedNodeState } from '../../../src/node/membership/state-file.js'
import { Agent } from '../../../src/worker/agent/index.js'
import { written } from '../../lib/fakes/log-fields.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { newNode, newRoot, temporaryDirectory } from '../ca/helpers.js'
import { newHost } from './fixture.js'
import { logged } from './logged.js'
import { parseHostPort } from '../../../src/node/cluster-port/addresses.js'
import { openSocket } from '../../../src/node/cluster-port/open-socket.js'
import { LeaderCalls } from '../../../src/node/manager/leader-calls.js'
import { WitnessRole } from '../../../src/node/roles/witness.js'
import { PeerClose } from '../../../src/raft/transport/index.js'
import { probeCall } from '../../../src/wire/calls/manager-calls.js'

// TLS checks certificates against the real clock.
const env = new SimulatedEnv(1, { startMs: Date.now() })
const root = newRoot(env)
const saved = { listenAddr: '0.0.0.0:1', advertiseAddr: '10.0.0.5:1', managers: [] }

/** The directory of a witness that has joined. */
async function aWitness(t: TestContext, role: NodeRole = 'witness') {
  const directory = new WitnessDirectory(env.files, temporaryDirectory(t))
  const keys = await KeyReadWriter.create(env.files, directory.certificates, newNode(env, root, { role }))
  await directory.writeState(saved)
  const start = async (options: AdmissionOptions = {}) =>
    (await admit(env, directory, options, t.signal)).state
  const write = (name: string, text: string) => env.files.write(join(directory.path, name), text, 0o600)
  return { directory, keys, start, write }
}

test('a witness restarts with its saved addresses, unless flags replace them', async (t) => {
  const { start } = await aWitness(t)
  assert.deepEqual(await start(), saved)
  assert.deepEqual(await start({ listenAddr: '::', advertiseAddr: 'name:9' }), {
    ...saved,
    listenAddr: '[::]:2377',
    advertiseAddr: 'name:9',
  })
  await assert.rejects(start({ listenAddr: 'a:b' }), /invalid address "a:b"/)
})

test('a witness without its state or its key needs both a token and a manager', async (t) => {
  for (const name of ['state.json', 'certificates']) {
    const { directory, start } = await aWitness(t)
    await env.files.remove(join(directory.path, name))
    for (const options of [{ joinToken: 'token' }, { manager: 'a:b' }])
      await assert.rejects(start(options), /holds no witness yet/)
  }
})

test('a witness refuses files that are damaged, locked or of another node', async (t) => {
  await assert.rejects((await aWitness(t, 'manager')).start(), /a node that is not a witness/)
  const { directory, keys, start, write } = await aWitness(t)
  await keys.setUnlockKey(Buffer.alloc(32), 1)
  await assert.rejects(start(), /is locked/)
  await write('state.json', '{')
  await assert.rejects(start(), /cannot read .*state.json: .*JSON/)
  await write('state.json', JSON.stringify({ ...saved, managers: [{}] }))
  await assert.rejects(start(), /it is not a witness's state/)
  await write('vote.json', '{')
  const never = () => assert.fail()
  const options = { directory, keys, nodeId: 'n', addr: never, onRemoved: never, onFatal: never }
  await assert.rejects(WitnessMember.start(env, options), /cannot read the vote in .*docker node rm/)
})

/** A witness on a free port that no manager answers. `onSave` runs whenever it saves its state. */
async function aWitnessRole(t: TestContext, onSave: () => Promise<void> = () => Promise.resolve()) {
  const { directory, keys, write } = await aWitness(t)
  const own = new SimulatedEnv(1, { startMs: Date.now() })
  const state = { listenAddr: '127.0.0.1:0', advertiseAddr: '127.0.0.1:0', managers: [] }
  const membership = new Membership<WitnessState>(own, keys, state, onSave)
  const never = () => assert.fail()
  const role = new WitnessRole(own, membership, {
    directory,
    description: {},
    onSession: never,
    onEnded: never,
  })
  const dialAs = (nodeId: string) => {
    const address = parseHostPort(membership.state.listenAddr, 0) ?? assert.fail()
    const tls = nodeTlsOptions(newNode(env, root, { nodeId }), membership.nodeId)
    return openSocket(own, address, '/raft', { tls, timeoutMs: 1000 })
  }
  return { role, membership, write, dialAs }
}

test('a witness asks managers to retry while it starts, and frees its port if the start fails', async (t) => {
  const codes: unknown[] = []
  const witness = await aWitnessRole(t, async () => {
    codes.push((await once(await witness.dialAs('manager'), 'close'))[0])
  })
  await witness.write('vote.json', '{')
  await assert.rejects(witness.role.start(), /cannot read the vote/)
  assert.deepEqual(codes, [PeerClose.NotReady])
  await assert.rejects(witness.dialAs('manager'), { code: 'ECONNREFUSED' })
})

test('a witness that knows its Raft members accepts only them, and the managers of its session', async (t) => {
  const { role, membership, dialAs } = await aWitnessRole(t)
  await role.start()
  try {
    const accepts = async (nodeId: string) => (await dialAs(nodeId)).terminate()
    await accepts('stranger')
    t.mock.getter(WitnessMember.prototype, 'nodeIds', () => ['member'])
    membership.managers.remotes.learn(['listed', 'other'].map((nodeId) => ({ nodeId, addr: '127.0.0.1:1' })))
    await accepts('member')
    await accepts('listed')
    await assert.rejects(accepts('stranger'), /refuses this node: 403/)
  } finally {
    await role.stop()
  }
})

test('a node that knows no manager, or no address of the leader, does not dial', async (t) => {
  const { keys } = await aWitness(t, 'manager')
  const { managers } = new Membership<object>(env, keys, {}, () => assert.fail())
  await assert.rejects(managers.dialSession(1000), /no manager is known/)
  for (const leader of [undefined, { nodeId: 'n', addr: ':2377' }, { nodeId: 'n', addr: 'a:b' }]) {
    const calls = new LeaderCalls(env, keys, () => leader)
    for (const attempt of [() => calls.call(probeCall, null), () => calls.dialSessions()])
      await assert.rejects(attempt, { code: 'Unavailable', message: /does not have a leader/ })
  }
})

test('a member logs what it cannot save or trust, and goes on', async (t) => {
  const { keys } = await aWitness(t, 'worker')
  const [errors, warnings] = [logged(t, env, 'error'), logged(t, env, 'warn')]
  const membership = new Membership<object>(env, keys, {}, () => Promise.reject(new Error('no state')))
  t.mock.method(keys, 'saveRoot', () => Promise.reject(new Error('no root')))
  const managers = [{ nodeId: 'm', addr: '10.0.0.1:2377', weight: 1 }]
  const foreign = newRoot(env).certificate.pem
  for (const rootCaPem of ['', foreign, root.certificate.pem + foreign])
    membership.onSession({ managers, rootCaPem, node: { role: 'worker', certificateStatus: 'issued' } })
  await membership.stop()
  assert.deepEqual(errors, [{ err: 'no state' }, { err: 'no root' }])
  assert.deepEqual(warnings.map(Object.keys), [['err']])
})

test('a worker reports the problem and the warnings of its data path', async (t) => {
  const { keys } = await aWitness(t, 'worker')
  const state = { ...saved, dataPathAddr: '', localAddr: '' }
  const never = () => assert.fail()
  const options = {
    ...newHost(env),
    swarmDirectory: '',
    archiveState: never,
    parts: [],
    openStorage: never,
    onRemoved: never,
  }
  const worker = new WorkerRole(env, new Membership<SavedNodeState>(env, keys, state, never), options)
  assert.deepEqual(worker.warnings, [])
  t.mock.getter(Agent.prototype, 'dataPath', () => ({ addr: '', problem: 'no vxlan', warnings: ['slow'] }))
  assert.deepEqual(worker.warnings, [
    'WARNING: containers of this node do not reach those of other nodes: no vxlan',
    'WARNING: slow',
  ])
})

test('a member writes only what has changed, trusts only a root that signed it, and ends with its stop', async (t) => {
  const { keys } = await aWitness(t, 'worker')
  const written: object[] = []
  const membership = new Membership<object>(env, keys, {}, (state) =>
    Promise.resolve(void written.push(state)),
  )
  membership.listen({ onCredentials: () => written.push(keys.credentials) })
  const manager = { nodeId: 'm', addr: '10.0.0.1:2377' }
  const managers = [{ ...manager, weight: 1 }]
  for (const rootCaPem of ['', root.certificate.pem, newRoot(env).certificate.pem])
    membership.onSession({ managers, rootCaPem, node: { role: 'worker', certificateStatus: 'issued' } })
  assert.equal(env.nextDueMs(), undefined, 'no renewal is due')
  await membership.stop()
  await membership.save({})
  assert.deepEqual(written, [{ managers: [manager] }])
})

test('a node that leaves removes its own network, even if the engine fails or hangs', async (t) => {
  const cases = [
    [() => Promise.resolve(), []],
    [() => Promise.reject(new Error('failed')), [{ err: 'failed' }]],
    [() => new Promise<void>(() => undefined), [{ err: 'the engine is slow to answer' }]],
  ] as const
  for (const [removeInEngine, warnings] of cases) {
    const events: unknown[] = []
    const logging = new SimulatedEnv(1, {
      log: { ...silentLog, warn: (fields) => events.push(written(fields)) },
    })
    const host = newHost(logging)
    Object.assign(host.executor, { removeNetworks: removeInEngine })
    const network = { ...host.network, remove: () => Promise.resolve(void events.push('removed')) }
    const cleanup = new HostCleanup(logging, { ...host, network }, temporaryDirectory(t))
    await Promise.all([cleanup.run(), logging.advanceAsync(15_000)])
    cleanup.pause()
    assert.deepEqual(events, ['removed', ...warnings])
  }
})
