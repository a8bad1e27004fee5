import assert from 'node:assert/strict'
import { test } from 'node:test'
import { once } from 'node:events'
import { formatHostPort } from '../../../src/node/cluster-port/addresses.js'
import { createHostProbe } from '../../../src/node/manager/manager-server.js'
import { peerConnection } from '../../../src/node/cluster-port/peer-socket.js'
import { managerSockets } from '../../../src/node/manager/manager-sockets.js'
import { CloseCode } from '../../../src/wire/index.js'
import { PeerClose } from '../../../src/raft/transport/connection.js'
import { defaultSwarmSpec } from '../../../src/model/cluster/cluster-defaults.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { webSocketPair } from '../../lib/fakes/web-socket-pair.js'
import { instantStore } from '../../lib/fakes/instant-store.js'
import { aNode, newObject } from '../../lib/fakes/builders.js'
import { FairShare } from '../../../src/node/cluster-port/fair-share.js'

test('an IPv6 address gets brackets before its port', () => {
  assert.deepEqual(
    ['::1', '10.0.0.1', 'name'].map((host) => formatHostPort({ host, port: 1 })),
    ['[::1]:1', '10.0.0.1:1', 'name:1'],
  )
})

test('a Raft connection keeps its messages and its end for a late listener', async (t) => {
  const { near, far } = await webSocketPair(t)
  const [sender, receiver] = [peerConnection(near), peerConnection(far)]
  const send = (text: string) => new Promise<void>((resolve) => sender.send(Buffer.from(text), resolve))
  const closed = Promise.all([once(near, 'close'), once(far, 'close')])
  await send('early')
  sender.close(4000, 'the reason')
  await closed
  await send('late')
  const heard: unknown[] = []
  receiver.onMessage((data) => heard.push(String(data)))
  receiver.onClose((code, reason) => heard.push(code, reason))
  assert.deepEqual(heard, ['early', 4000, 'the reason'])
})

test('a Raft connection that breaks gives the error of its socket as the reason', async (t) => {
  const { far } = await webSocketPair(t)
  const reason = new Promise((resolve) => peerConnection(far).onClose((_code, text) => resolve(text)))
  far.emit('error', new Error('reset'))
  far.terminate()
  assert.equal(await reason, 'reset')
})

test('a manager that is starting closes each connection with a code that allows a retry', async (t) => {
  const env = new SimulatedEnv()
  const routes = managerSockets(env, () => undefined)
  for (const [path, code] of [
    ['/session', CloseCode.NotLeader],
    ['/relay', CloseCode.NotLeader],
    ['/raft', PeerClose.NotReady],
  ] as const) {
    const { near, far } = await webSocketPair(t)
    routes.get(path)?.accept(far, { nodeId: 'n', role: 'manager', clusterId: 'c' }, '', undefined)
    assert.equal((await once(near, 'close'))[0], code, path)
  }
})

test('only a host with a real, working data path and an address can be probed', async () => {
  const store = instantStore(new SimulatedEnv())
  const addr = '10.0.0.5'
  const nodes = [
    aNode({ id: 'real', dataPath: { addr } }),
    aNode({ id: 'simulated', dataPath: { addr, simulated: true } }),
    aNode({ id: 'broken', dataPath: { addr, problem: 'no vxlan' } }),
    aNode({ id: 'unseen', dataPath: { addr: '' }, status: { state: 'down', message: '', addr: '' } }),
  ]
  const probed = () =>
    ['missing', ...nodes.map(({ id }) => id)].filter((id) => createHostProbe(store.view, id))
  await store.update((tx) => {
    for (const node of nodes) tx.create('nodes', newObject(node))
  })
  assert.deepEqual(probed(), [])
  await store.update((tx) => {
    tx.create('clusters', {
      id: 'c',
      spec: defaultSwarmSpec,
      rootCa: { certPem: '', lastForcedRotation: 0 },
      joinTokens: { worker: 'w', manager: 'm' },
      defaultAddressPools: null,
      subnetSize: 24,
      dataPathPort: 4789,
      blacklistedCertificates: {},
    })
  })
  assert.deepEqual(probed(), ['real'])
})

test('a manager cuts off a witness that sends, but leaves more than 64 KiB unread', async (t) => {
  const env = new SimulatedEnv()
  const routes = managerSockets(env, () => undefined)
  const { far } = await webSocketPair(t)
  const terminate = t.mock.method(far, 'terminate')
  const share = new FairShare(env)
  routes.get('/raft')?.accept(far, { nodeId: 'n', role: 'witness', clusterId: 'c' }, '', share)
  let unread = 64 * 1024
  t.mock.getter(far, 'bufferedAmount', () => unread)
  far.emit('message', Buffer.alloc(1000), true)
  assert.deepEqual([terminate.mock.callCount(), share.isFull], [0, false])
  unread++
  far.emit('message', Buffer.alloc(1000), true)
  assert.equal(terminate.mock.callCount(), 1)
})

test('the routes that carry a stream of messages from other roles take one for each turn', () => {
  const env = new SimulatedEnv()
  const routes = managerSockets(env, () => undefined)
  const paths = [...routes].filter(([, { isOnePerTurn }]) => isOnePerTurn).map(([path]) => path)
  assert.deepEqual(paths, ['/session', '/raft'])
})
