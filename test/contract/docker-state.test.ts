// Reads the swarm directory and the API of a real dockerd, as `skep migrate` does.
import assert from 'node:assert/strict'
import { createPrivateKey, randomBytes, X509Certificate } from 'node:crypto'
import { cpSync, readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it, type TestContext } from 'node:test'
import { certificateIdentity, parseCertificate, parseUnlockKey } from '../../src/ca/index.js'
import { createDockerApi } from '../../src/migrate/docker-api.js'
import { readDockerAddresses, readDockerKeys } from '../../src/migrate/docker-state/node-files.js'
import { readHiddenData } from '../../src/migrate/docker-state/raft-data.js'
import { readUnlockKey, readSwarmObjects } from '../../src/migrate/swarm-objects.js'
import { systemFiles } from '../../src/env/system-files.js'
import { DockerCli } from '../lib/clients/docker-cli.js'
import { dockerVersions, type DockerVersion } from '../lib/engines/docker-versions.js'
import { Dockerd } from '../lib/engines/dockerd.js'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'

const address = '10.200.0.2'

describe("Docker's swarm", { concurrency: true }, () => {
  for (const version of dockerVersions)
    it(`is read from dockerd ${version}`, { skip: needs('cli', 'engine'), concurrency: 1 }, (t) =>
      check(t, version),
    )
})

function keysIn(directory: string, unlockKey?: string) {
  const keys = readDockerKeys(
    systemFiles,
    directory,
    unlockKey === undefined ? undefined : parseUnlockKey(unlockKey),
  )
  assert.ok(typeof keys === 'object')
  return keys
}

const hiddenIn = (directory: string, unlockKey?: string) =>
  readHiddenData(systemFiles, directory, keysIn(directory, unlockKey).dataKeys)

async function check(t: TestContext, version: DockerVersion): Promise<void> {
  const dockerd = await Dockerd.start({ version })
  const docker = new DockerCli(dockerd.host)
  t.after(() => Promise.resolve(docker.dispose()).then(() => dockerd.stop()))
  const api = createDockerApi(() => dockerd.socketPath)
  const directory = join(dockerd.dir, 'data/swarm')
  const snapshots = () => systemFiles.list(join(directory, 'raft/snap-v3-encrypted'))
  assert.equal(readDockerKeys(systemFiles, directory, undefined), undefined)
  assert.equal(readDockerAddresses(systemFiles, directory), undefined)
  await docker.ok(`swarm init --advertise-addr ${address}`)
  const objects = await readSwarmObjects(api)
  const [node = assert.fail()] = objects.nodes

  await t.test("the node's identity and addresses", () => {
    const identity = certificateIdentity(parseCertificate(keysIn(directory).credentials.certificatePem))
    assert.deepEqual(identity, { nodeId: node.ID, role: 'manager', clusterId: objects.swarm.ID })
    assert.equal(readDockerAddresses(systemFiles, directory)?.AdvertiseAddr, `${address}:2377`)
  })

  const post = async (path: string, body: object, login = '') => {
    const reply = await dockerd.request('POST', path, { body, headers: { 'X-Registry-Auth': login } })
    assert.ok(reply.status < 300, reply.text)
    return (reply.json() as { ID: string }).ID
  }
  const secrets = new Map<string, string>()
  const addSecret = async (bytes: number) => {
    const Data = randomBytes(bytes).toString('base64')
    secrets.set(await post('/secrets/create', { Name: `secret-${secrets.size}`, Data }), Data)
  }
  const loginOf = (username: string) => Buffer.from(JSON.stringify({ username })).toString('base64')
  const logins = { current: loginOf('new'), previous: loginOf('old') }
  const spec = {
    Name: 'private',
    TaskTemplate: { ContainerSpec: { Image: 'busybox' } },
    Mode: { Replicated: { Replicas: 0 } },
  }
  const serviceId = await post('/v1.29/services/create', spec, logins.previous)
  // The allocator may change the service's version meanwhile.
  await eventually('the update', async () => {
    const index = (await docker.ok('service inspect -f {{.Version.Index}} private')).trim()
    await post(`/v1.29/services/private/update?version=${index}`, spec, logins.current)
    return true
  })
  await addSecret(400_000)

  const assertReads = async (unlockKey?: string) => {
    const hidden = await hiddenIn(directory, unlockKey)
    for (const [id, value] of secrets) assert.ok(hidden.secrets.get(id) === value, `secret ${id}`)
    assert.deepEqual(hidden.logins.get(serviceId), logins)
    const root = new X509Certificate(objects.swarm.TLSInfo.TrustRoot)
    assert.ok(root.checkPrivateKey(createPrivateKey(hidden.rootKeyPem)))
  }

  await t.test('secrets, logins and the root key in the log', async () => {
    assert.deepEqual(snapshots(), [])
    await assertReads()
  })

  await t.test('a damaged file', async () => {
    const damage = (name: string, change: (bytes: Buffer) => Buffer) => {
      const copy = join(dockerd.dir, `copy-${randomBytes(4).toString('hex')}`)
      cpSync(join(directory, 'certificates'), join(copy, 'certificates'), { recursive: true })
      systemFiles.makeDirectory(join(copy, 'raft/wal-v3-encrypted'))
      writeFileSync(join(copy, name), change(readFileSync(join(directory, name))))
      return async () => hiddenIn(copy)
    }
    const log = readdirSync(join(directory, 'raft/wal-v3-encrypted')).find((name) => name.endsWith('.wal'))
    // The large secret fills the log at this offset.
    const flipped = (bytes: Buffer) => bytes.subarray(0, 2 ** 21).fill(0, 380_000, 380_016)
    await assert.rejects(
      damage(`raft/wal-v3-encrypted/${log}`, flipped),
      /unknown format: a record does not match/,
    )
    await assert.rejects(
      damage('certificates/swarm-node.key', () => Buffer.from('x')),
      /unknown format: swarm-node.key/,
    )
  })

  await t.test('a snapshot, and the entries after it', async () => {
    await docker.ok('swarm update --snapshot-interval 5')
    await eventually('a snapshot', () => addSecret(1).then(() => snapshots().length > 0))
    await docker.ok('swarm update --snapshot-interval 10000')
    await addSecret(1)
    await assertReads()
  })

  await t.test('autolock, and a rotation of the unlock key', async () => {
    // dockerd encrypts its files anew in the background.
    const untilReadable = async () => {
      const key = await readUnlockKey(api)
      await eventually('the new key to apply', () => {
        const { unlockKey, dataKeys } = keysIn(directory, key)
        return unlockKey !== undefined && dataKeys.length === 1
      })
      await addSecret(1)
      await assertReads(key)
      return key
    }
    await docker.ok('swarm update --autolock')
    const first = await untilReadable()
    assert.equal(readDockerKeys(systemFiles, directory, undefined), 'locked')
    await docker.ok('swarm unlock-key --rotate')
    await untilReadable()
    assert.throws(() => keysIn(directory, first), { code: 'Unauthenticated', message: /^wrong unlock key/ })
  })
}
