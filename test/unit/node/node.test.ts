import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, readdirSync, rmSync, statSync } from 'node:fs'
import { createServer, type AddressInfo } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { Readable } from 'node:stream'
import { after, test, type TestContext } from 'node:test'
import { setImmediate as nextTurn } from 'node:timers/promises'
import { formatUnlockKey, KeyReadWriter } from '../../../src/ca/index.js'
import { readAll } from '../../../src/client/connection.js'
import type { Files } from '../../../src/env/io.js'
import { getCluster } from '../../../src/model/cluster/cluster-of.js'
import { errorText } from '../../../src/model/errors.js'
import type { Node } from '../../../src/node/node.js'
import { explainNoManager } from '../../../src/node/membership/refusals.js'
import { SwarmDirectory } from '../../../src/node/membership/state-file.js'
import { eventually } from '../../lib/eventually.js'
import { newLocalNode } from './fixture.js'
import { realEnv as env } from '../../lib/cluster/real-env.js'

const anyPort = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1:0' }

const root = mkdtempSync(join(tmpdir(), 'skep-node-'))
after(() => rmSync(root, { recursive: true }))

const newDirectory = () => new SwarmDirectory(env.files, mkdtempSync(join(root, 'node-')))

function newNode(t: TestContext, directory = newDirectory(), files: Partial<Files> = {}): Node {
  const node = newLocalNode({ ...env, files: { ...env.files, ...files } }, directory)
  t.after(() => node.stop())
  return node
}

test('a node is active when unlock returns', { timeout: 60_000 }, async (t) => {
  const directory = newDirectory()
  const before = newNode(t, directory)
  await before.init({ ...anyPort, AutoLockManagers: true })
  const [cluster] = (await before.manager()).view.clusters.list()
  const key = formatUnlockKey(Buffer.from(cluster?.unlockKey ?? '', 'base64'))
  await eventually('the key file to be locked', async () => {
    return (await KeyReadWriter.load(env.files, directory.certificates)).state === 'locked'
  })
  await before.stop()

  const node = newNode(t, directory)
  await node.start()
  assert.equal(node.status().state, 'locked')
  await node.unlock(key)
  assert.equal(node.status().state, 'active')
})

test(
  'a promoted manager can be demoted at once, and then refuses calls as a worker',
  { timeout: 60_000 },
  async (t) => {
    const [one, two] = [newNode(t), newNode(t)]
    await one.init(anyPort)
    const { view, control } = await one.manager()
    const cluster = getCluster(view)
    const RemoteAddrs = one.status().remoteManagers.map(({ addr }) => addr)
    await two.join({ ...anyPort, RemoteAddrs, JoinToken: cluster?.joinTokens.worker ?? '' })
    const id = two.status().nodeId ?? assert.fail('the node has no ID')
    const become = async (Role: 'manager' | 'worker') => {
      const version = (await one.manager()).view.nodes.get(id)?.version ?? 0
      await control.updateNode({ id, version, spec: { Role, Availability: 'active' } })
    }
    await become('manager')
    while (!two.status().controlAvailable) await nextTurn()
    const promoted = await two.manager()
    await become('worker')

    // The leader knows of the demotion before this node does.
    const refusals = new Set<string>()
    const note = (error: unknown) => refusals.add(errorText(error))
    for (let number = 0, isManager = true; isManager; number++) {
      isManager = two.status().controlAvailable
      const spec = { Name: `config-${number}`, Data: 'YQ==' }
      await Promise.all([two.manager().catch(note), promoted.control.createConfig({ spec }).catch(note)])
    }
    assert.ok(refusals.has(explainNoManager('active', 'worker')))
    for (const text of refusals) assert.match(text, /^This node is not a swarm manager\. /)
  },
)

test('a node serves no requests until its new swarm would survive a crash', async (t) => {
  const directory = newDirectory()
  const served: boolean[] = []
  const node: Node = newNode(t, directory, {
    async remove(path) {
      if (path.endsWith('incomplete') && directory.readState() !== undefined) {
        served.push(node.localManager() !== undefined)
        if (served.length === 1) throw new Error('the disk fails')
      }
      await env.files.remove(path)
    },
  })
  await assert.rejects(node.init(anyPort), /the disk fails/)
  assert.deepEqual([node.status().state, node.status().nodeId], ['inactive', undefined])
  await node.init(anyPort)
  assert.deepEqual(served, [false, false])
})

test('a node whose files were deleted can leave', async (t) => {
  const directory = newDirectory()
  directory.create()
  await env.files.write(join(directory.path, 'node-state.json'), 'damaged', 0o600)
  const node = newNode(t, directory)
  await node.start()
  rmSync(directory.path, { recursive: true })
  await node.leave(false)
  assert.equal(node.status().state, 'inactive')
})

test('a node that cannot delete its files says so, and is inactive once it can', async (t) => {
  const directory = newDirectory()
  let isReadOnly = false
  const files: Partial<Files> = {
    remove: (path) => (isReadOnly ? Promise.reject(new Error('read-only')) : env.files.remove(path)),
  }
  const before = newNode(t, directory, files)
  await before.init(anyPort)
  isReadOnly = true
  await assert.rejects(before.leave(true), /could not delete the files in .*: read-only/)
  assert.equal(before.status().state, 'error')

  const node = newNode(t, directory, files)
  await node.start()
  assert.equal(node.status().state, 'error')
  isReadOnly = false
  await eventually('the node to be inactive', () => node.status().state === 'inactive')
})

test('a promoted node whose port is taken can be demoted', { timeout: 60_000 }, async (t) => {
  const listener = createServer().listen(0, '127.0.0.1')
  t.after(() => listener.close())
  await once(listener, 'listening')
  const addr = `127.0.0.1:${(listener.address() as AddressInfo).port}`
  const [one, two] = [newNode(t), newNode(t)]
  await one.init(anyPort)
  const { view, control } = await one.manager()
  const RemoteAddrs = one.status().remoteManagers.map((manager) => manager.addr)
  const JoinToken = getCluster(view)?.joinTokens.worker ?? ''
  await two.join({ ListenAddr: addr, AdvertiseAddr: addr, RemoteAddrs, JoinToken })
  const id = two.status().nodeId ?? assert.fail('the node has no ID')
  for (const Role of ['manager', 'worker'] as const) {
    const version = view.nodes.get(id)?.version ?? 0
    await control.updateNode({ id, version, spec: { Role, Availability: 'active' } })
    await eventually(`the certificate of a ${Role}`, () => two.membership?.identity.role === Role)
  }
})

test('a backup restores the swarm on another node, which needs the key', { timeout: 60_000 }, async (t) => {
  const [source, target] = [newDirectory(), newDirectory()]
  const before = newNode(t, source)
  const nodeId = await before.init(anyPort)
  await (await before.manager()).control.createConfig({ spec: { Name: 'kept', Data: 'YQ==' } })
  await assert.rejects(before.backup({ unlockKey: '', stale: false }), /send a key to encrypt the backup/)
  const unlockKey = formatUnlockKey(Buffer.alloc(32, 1))
  const { manifest, content } = await before.backup({ unlockKey, stale: false })
  const archive = await readAll(content)
  assert.deepEqual([manifest.nodeId, manifest.hostname, manifest.lockedBy], [nodeId, 'here', 'backupKey'])
  assert.doesNotMatch(readdirSync(join(source.path, 'raft')).join(), /backup/)
  await before.stop()

  const node = newNode(t, target)
  const restore = (bytes: Buffer) =>
    node.restore(Readable.from([bytes]), { listenAddr: '127.0.0.1:0', advertiseAddr: '127.0.0.1:0' })
  await assert.rejects(restore(archive.subarray(0, 5000)), /this backup cannot be used/)
  assert.deepEqual(readdirSync(target.path), [])
  assert.deepEqual(await restore(archive), manifest)
  assert.equal(statSync(target.keyFile).mode & 0o777, 0o600)
  assert.equal(node.status().state, 'locked')
  await node.unlock(unlockKey)
  assert.equal((await node.manager()).view.configs.list()[0]?.spec.Name, 'kept')
})

test('a restored manager still follows the address of its interface', { timeout: 60_000 }, async (t) => {
  const [before, target] = [newNode(t), newDirectory()]
  const [AdvertiseAddr] = env.network
    .interfaces()
    .flatMap(({ name, addresses }) => (addresses.includes('127.0.0.1') ? name : []))
  await before.init({ ListenAddr: '127.0.0.1:0', AdvertiseAddr: AdvertiseAddr ?? assert.fail() })
  const { content } = await before.backup({ unlockKey: formatUnlockKey(Buffer.alloc(32, 1)), stale: false })
  const archive = await readAll(content)
  await before.stop()

  await newNode(t, target).restore(Readable.from([archive]), { listenAddr: '', advertiseAddr: '' })
  assert.equal(target.readState()?.advertiseFrom, AdvertiseAddr)
})

test('a worker deletes the data that an interrupted demotion has left', { timeout: 60_000 }, async (t) => {
  const directory = newDirectory()
  const [manager, before] = [newNode(t), newNode(t, directory)]
  await manager.init(anyPort)
  const RemoteAddrs = manager.status().remoteManagers.map(({ addr }) => addr)
  const JoinToken = getCluster((await manager.manager()).view)?.joinTokens.worker ?? ''
  await before.join({ ...anyPort, RemoteAddrs, JoinToken })
  await before.stop()
  await (await directory.loadKeys())?.createDataKey(env)
  await env.files.write(directory.managerDatabase, 'secrets', 0o600)

  await newNode(t, directory).start()
  assert.equal(env.files.size(directory.managerDatabase), undefined)
  assert.equal((await directory.loadKeys())?.dataKey, undefined)
})
