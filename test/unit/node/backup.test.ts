import assert from 'node:assert/strict'
import { test } from 'node:test'
import { dirname } from 'node:path'
import { readAll } from '../../../src/client/connection.js'
import { epoch } from '../../../src/model/cluster/data-format.js'
import { readBackup, writeBackup, type BackupManifest } from '../../../src/node/backup/format.js'
import { readTar, writeTar } from '../../../src/env/tar.js'
import { unpackBackup } from '../../../src/node/backup/restore.js'
import { SwarmDirectory } from '../../../src/node/membership/state-file.js'
import { createBackup } from '../../../src/node/backup/backup.js'
import { KeyReadWriter } from '../../../src/ca/index.js'
import { realEnv } from '../../lib/cluster/real-env.js'
import { newNode, newRoot, temporaryDirectory } from '../ca/helpers.js'

const manifest: BackupManifest = {
  format: 'skep-backup',
  version: epoch,
  createdAt: '2026-01-02T03:04:05Z',
  clusterId: 'cluster',
  nodeId: 'node',
  hostname: 'host',
  lockedBy: 'backupKey',
}
const files = [
  { name: 'node-state.json', content: Buffer.from('{}') },
  { name: 'certificates/swarm-node.key', content: Buffer.alloc(1536, 'k') },
  { name: 'raft/manager.db', content: Buffer.alloc(100_000, 'd') },
]

const tarEnd = Buffer.alloc(1024)
const tar = (name: string, text: string) => readAll(writeTar([{ name, content: Buffer.from(text) }]))

async function archive(): Promise<Buffer> {
  return readAll(writeBackup(manifest, files, 0))
}

/** Yields the bytes in chunks that do not align with tar blocks. */
async function* inPieces(bytes: Buffer, pieceBytes = 701): AsyncGenerator<Buffer> {
  for (let at = 0; at < bytes.length; at += pieceBytes) {
    yield await Promise.resolve(bytes.subarray(at, at + pieceBytes))
  }
}

async function read(bytes: Buffer, take = readAll) {
  const names: string[] = []
  const found = new Map<string, Buffer>()
  const first = await readBackup(
    inPieces(bytes),
    ({ lockedBy }) => names.push(lockedBy),
    async (name, content) => {
      names.push(name)
      found.set(name, await take(content))
    },
  )
  return { manifest: first, names, found }
}

test('a backup can be read again', async () => {
  const result = await read(await archive())
  assert.deepEqual(result.manifest, manifest)
  assert.deepEqual(result.names, ['backupKey', ...files.map(({ name }) => name)])
  for (const { name, content } of files) assert.ok(result.found.get(name)?.equals(content), name)
})

test('a truncated backup is refused', async () => {
  const whole = await archive()
  const needed = whole.length - tarEnd.length
  for (let lengthBytes = 0; lengthBytes < needed; lengthBytes += 511) {
    await assert.rejects(
      read(whole.subarray(0, lengthBytes)),
      /this backup cannot be used: /,
      `${lengthBytes}`,
    )
  }
})

test('a changed byte is detected in any part of the backup', async () => {
  const whole = await archive()
  for (const text of ['{}', 'kkkk', 'dddd', '2026-01-02']) {
    const changed = Buffer.from(whole)
    const at = changed.indexOf(text)
    changed[at] = 0x21
    await assert.rejects(read(changed), /this backup cannot be used: its .* is (damaged|no JSON)/, text)
  }
})

test('other files, and backups of another version, are refused', async () => {
  await assert.rejects(read(Buffer.from('hello')), /cannot be used: Unexpected end of data/)
  await assert.rejects(read(Buffer.alloc(4096, 'x')), /cannot be used: Invalid tar header/)
  await assert.rejects(read(tarEnd), /it is none/)
  await assert.rejects(read(await tar('file', 'something')), /it is none/)
  const newer = await readAll(writeBackup({ ...manifest, clusterVersion: 99 }, files, 0))
  await assert.rejects(read(newer), /a newer skepd wrote it/)
  const older = await readAll(writeBackup({ ...manifest, version: epoch - 1 }, files, 0))
  await assert.rejects(read(older), /a development build wrote it/)
})

test('files can be listed without reading them', async () => {
  const names: string[] = []
  for await (const { name, sizeBytes } of readTar(inPieces(await archive())))
    names.push(`${name} ${sizeBytes}`)
  assert.deepEqual(names.slice(1, 4), [
    'node-state.json 2',
    'certificates/swarm-node.key 1536',
    'raft/manager.db 100000',
  ])
})

test('a backup with a wrong manifest or without checksums is refused', async () => {
  const padded = (bytes: number) => tar('backup.json', JSON.stringify(manifest).padEnd(bytes))
  const cases = [
    [tar('backup.json', '{'), /its backup.json is no JSON/],
    [tar('backup.json', '{}'), /its backup.json is none that this version reads/],
    [tar('SHA256SUMS', ''), /it is none/],
    [tar('SHA256SUMS', `${'0'.repeat(64)}  lost\n`), /its lost is damaged/],
    [padded(2 ** 20), /its SHA256SUMS is missing/],
    [padded(2 ** 20 + 1), /its backup.json is too long/],
    [(await archive()).fill('c', 0, 1), /cannot be used: Invalid tar header/],
  ] as const
  for (const [bytes, text] of cases) await assert.rejects(read(await bytes), text)
})

test('a restore accepts each file of a manager once, and makes only certificates public', async () => {
  const modes = new Map<string, number>()
  const disk = {
    ...realEnv.files,
    async write(path: string, content: string | AsyncIterable<Uint8Array>, mode: number) {
      for await (const _ of content) modes.set(path, mode)
    },
    syncDirectory: () => Promise.resolve(),
  }
  const unpack = (...names: string[]) => {
    const more = names.map((name) => ({ name, content: Buffer.from('x') }))
    return unpackBackup(
      disk,
      new SwarmDirectory(disk, '/data'),
      writeBackup(manifest, [...files, ...more], 0),
    )
  }
  await assert.rejects(unpack('../other'), /once; see \.\.\/other$/)
  await assert.rejects(unpack('raft/manager.db'), /once; see raft\/manager.db$/)
  await assert.rejects(unpack('certificates/swarm-node.crt'), /once; see certificates\/swarm-root-ca.crt$/)
  await unpack('certificates/swarm-node.crt', 'certificates/swarm-root-ca.crt')
  assert.deepEqual([...modes.values()], [0o600, 0o600, 0o600, 0o644, 0o644])
})

test('a backup of a locked manager has its key file, and a database that matches its data keys', async (t) => {
  const directory = new SwarmDirectory(realEnv.files, temporaryDirectory(t))
  directory.create()
  const credentials = newNode(realEnv, newRoot(realEnv))
  const options = { unlockKey: Buffer.alloc(32) }
  const keys = await KeyReadWriter.create(realEnv.files, directory.certificates, credentials, options)
  const addresses = { listenAddr: 'a', advertiseAddr: 'b', dataPathAddr: '', localAddr: '' }
  const state = { ...addresses, managers: [{ nodeId: 'other', addr: 'c' }] }
  const backUp = (copyDatabase: (path: string) => Promise<void>) =>
    createBackup(realEnv, { directory, keys, state, hostname: 'host', copyDatabase }, undefined)

  let copies = 0
  const { content } = await backUp(async (path) => {
    await realEnv.files.write(path, `copy ${++copies}`, 0o600)
    if (copies === 1) await keys.createDataKey(realEnv)
  })
  const result = await read(await readAll(content))
  const text = (name: string) => String(result.found.get(name))
  assert.deepEqual(
    [result.manifest.lockedBy, text('raft/manager.db'), text('certificates/swarm-node.key')],
    ['unlockKey', 'copy 2', realEnv.files.read(directory.keyFile)],
  )
  assert.deepEqual(JSON.parse(text('node-state.json')), {
    ...addresses,
    newCluster: true,
    isFromBackup: true,
  })

  const failed = backUp((path) =>
    realEnv.files.write(path, 'half', 0o600).then(() => assert.fail('disk full')),
  )
  await assert.rejects(failed, /disk full/)
  assert.deepEqual(realEnv.files.list(dirname(directory.managerDatabase)), [])
})
