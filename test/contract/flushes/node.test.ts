import assert from 'node:assert/strict'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import { KeyReadWriter } from '../../../src/ca/index.js'
import { ensureKeyFile, readKeyFile } from '../../../src/cli/key-file.js'
import { DaemonClient } from '../../../src/client/daemon-client.js'
import { systemFiles as files } from '../../../src/env/system-files.js'
import { backUpToFile } from '../../../src/features/backups/cli/file.js'
import { SwarmDirectories } from '../../../src/migrate/host/directories.js'
import { writeJsonFile } from '../../../src/migrate/json-file.js'
import { epoch } from '../../../src/model/cluster/data-format.js'
import { writeBackup } from '../../../src/node/backup/format.js'
import { unpackBackup } from '../../../src/node/backup/restore.js'
import { SwarmDirectory } from '../../../src/node/membership/state-file.js'
import { needs } from '../../lib/needs.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { newNode, newRoot } from '../../unit/ca/helpers.js'
import { strictDisk } from './strict-disk.js'

const skip = needs('netns')

const names = [
  'node-state.json',
  'raft/manager.db',
  ...['root-ca.crt', 'node.crt', 'node.key'].map((name) => `certificates/swarm-${name}`),
]
const aBackup = () =>
  writeBackup(
    {
      format: 'skep-backup',
      version: epoch,
      createdAt: '',
      clusterId: '',
      nodeId: '',
      hostname: '',
      lockedBy: 'backupKey',
    },
    names.map((name) => ({ name, content: Buffer.from(name) })),
    0,
  )

test('a restored swarm is incomplete until it has all its files', { skip }, async (t) => {
  const disk = await strictDisk(t)
  const directory = new SwarmDirectory(files, disk.root)
  // The directories that `begin` creates after its marker need no flush.
  const create = t.mock.method(directory, 'create', () => undefined)
  await directory.begin()
  await disk.losePower('swarm')
  assert.ok(directory.isIncomplete)
  create.mock.restore()
  directory.create()
  await unpackBackup(files, directory, aBackup())
  await directory.complete()
  await disk.losePower('swarm/certificates', 'swarm/raft')
  assert.ok(!directory.isIncomplete)
  for (const name of names) assert.equal(disk.read(`swarm/${name}`), name)
})

test('a renewed certificate stays, also after an interrupted renewal', { skip }, async (t) => {
  const [disk, env] = [await strictDisk(t), new SimulatedEnv()]
  const root = newRoot(env)
  const [first, second] = [newNode(env, root), newNode(env, root)]
  const keys = await KeyReadWriter.create(files, disk.root, first)
  await disk.losePower()
  assert.equal(disk.read('swarm-node.crt'), first.certificatePem)
  t.mock.method(files, 'rename').mock.mockImplementationOnce(() => Promise.reject(new Error('cut')), 1)
  await assert.rejects(keys.saveCertificate(second.key, second.certificatePem), /cut/)
  await disk.losePower()
  await KeyReadWriter.load(files, disk.root)
  await disk.losePower()
  assert.equal(disk.read('swarm-node.crt'), second.certificatePem)
})

test('a new key file stays', { skip }, async (t) => {
  const disk = await strictDisk(t)
  await ensureKeyFile(disk.path('key'))
  const key = disk.read('key')
  await disk.losePower('.')
  assert.equal(disk.read('key'), key)
})

test('a backup in a file stays, with its key', { skip }, async (t) => {
  const disk = await strictDisk(t)
  const client = new DaemonClient('unix:///nowhere')
  t.mock.method(client, 'open', () => Promise.resolve({ body: Readable.from(aBackup()) }))
  t.mock.method(console, 'log', () => undefined)
  files.makeDirectory(disk.path('backups'))
  await backUpToFile(
    client,
    { output: disk.path('backups/swarm'), keyFile: disk.path('key'), stale: false },
    'json',
  )
  const read = () => [disk.read('backups/swarm'), readKeyFile(disk.path('key'))]
  const written = read()
  await disk.losePower('backups')
  assert.deepEqual(read(), written)
})

test("a migration keeps its journal, and Docker's swarm stays set aside", { skip }, async (t) => {
  const disk = await strictDisk(t)
  disk.write('docker/swarm/state', 'swarm')
  await disk.flush()
  await writeJsonFile(files, disk.path('migration/journal'), {})
  const directories = new SwarmDirectories(
    files,
    { dataRoot: disk.root, directory: disk.path('migration') },
    disk.path('docker'),
  )
  await directories.save()
  await disk.losePower('.')
  assert.deepEqual([disk.read('migration/journal'), directories.isSaved], ['{}', true])
})
