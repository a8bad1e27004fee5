import assert from 'node:assert/strict'
import { readFileSync, rmSync, writeFileSync } from 'node:fs'
import { Readable } from 'node:stream'
import { test } from 'node:test'
import Database from 'better-sqlite3'
import { KeyReadWriter } from '../../src/ca/index.js'
import { errorText } from '../../src/model/errors.js'
import { createDataSealer } from '../../src/node/raft-store/data-key-rotation.js'
import { openManagerDatabase } from '../../src/node/raft-store/manager-database.js'
import { SwarmDirectory } from '../../src/node/membership/state-file.js'
import { SqliteLog } from '../../src/raft/index.js'
import { SimulatedEnv } from '../lib/fakes/simulated-env.js'
import { Skepd } from '../lib/cluster/skepd.js'
import { seeds } from '../sim/seeds.js'
import { realEnv } from '../lib/cluster/real-env.js'

const pageBytes = 4096
const clearRefusal =
  /manager\.db of this manager is damaged: .*restore a backup$|manager\.db: attempt to write a readonly/s
const lostFlush = 'UPDATE segment_state SET flush = flush & (flush - 1)'

test('the database of a manager that stopped cleanly', async (t) => {
  const skepd = await Skepd.start()
  t.after(() => skepd.stop())
  await skepd.request('POST', '/swarm/init', { body: { ListenAddr: '127.0.0.1:0' } })
  for (let number = 1; number <= 60; number++) {
    const body = { Name: `service-${number}`, TaskTemplate: { ContainerSpec: { Image: 'nginx' } } }
    assert.equal((await skepd.request('POST', '/services/create', { body })).status, 201)
    // Restarts twice, because each stop flushes the state to the database.
    if (number === 20 || number === 40) await skepd.restart()
  }
  await skepd.terminate()

  const { certificates, managerDatabase: path } = new SwarmDirectory(realEnv.files, skepd.dataRoot)
  const loaded = await KeyReadWriter.load(realEnv.files, certificates)
  assert.ok(loaded.state === 'loaded' && loaded.keys.dataKey)
  const sealer = createDataSealer(loaded.keys.dataKey, undefined)
  const good = readFileSync(path)

  const put = (bytes: Buffer, sql?: string) => {
    for (const suffix of ['-wal', '-shm']) rmSync(path + suffix, { force: true })
    writeFileSync(path, bytes)
    if (sql !== undefined) new Database(path).exec(sql).close()
  }
  /** Reads the database as a starting manager does, appends to the log, and reads it again. */
  const start = async () => {
    const { db, stored, events } = await openManagerDatabase(realEnv, path, sealer)
    try {
      const log = new SqliteLog(db, sealer)
      const { hardState, snapshot, entries } = await log.load()
      const index = (entries.at(-1) ?? snapshot).index + 1
      const entry = { index, term: hardState.term, kind: 'data' as const, data: Buffer.alloc(20_000) }
      await log.save({ hardState, entries: [entry] })
      const history = await Readable.from(
        events.range({ since: undefined, until: undefined, tasks: true }),
      ).toArray()
      return { stored, log: await log.load(), history, check: await db.read('PRAGMA integrity_check') }
    } finally {
      await db.close()
    }
  }
  const exact = await start()
  const isRefused = async (what: string) => {
    const before = readFileSync(path)
    const outcome = await start().catch(errorText)
    if (typeof outcome !== 'string') {
      assert.deepEqual(outcome, exact, what)
      return false
    }
    assert.match(outcome, clearRefusal, `${what}: ${outcome}`)
    assert.ok(readFileSync(path).equals(before), `${what}: the file has changed`)
    return true
  }

  await t.test('is refused if a row is lost or an unsealed column changes', async () => {
    for (const sql of [
      lostFlush,
      'UPDATE segment_state SET applied_index = applied_index - 1',
      'DELETE FROM segments WHERE flush = 2 AND number = 0',
      'DELETE FROM segment_state',
      'UPDATE raft_hard_state SET term = term + 1',
      'UPDATE raft_hard_state SET voted_for = NULL',
      'DELETE FROM raft_entries WHERE entry_index = (SELECT max(entry_index) FROM raft_entries)',
      'UPDATE raft_entries SET kind = 2',
      'DELETE FROM events WHERE seq = 1',
      'UPDATE events SET last_ms = 0',
      'DELETE FROM manifests',
      'DROP TABLE manifests',
      'DROP TABLE raft_snapshots',
    ]) {
      put(good, sql)
      assert.ok(await isRefused(sql), sql)
    }
  })

  await t.test('is exact or refused after a bit flip, a truncation or a lost page', async (t) => {
    const played = seeds(18, 180)
    let refused = 0
    for (const seed of played) {
      put(damage(good, seed))
      if (await isRefused(`seed ${seed}`)) refused++
    }
    t.diagnostic(`${refused} of ${played.length} were refused`)
  })

  await t.test('puts the node into the error state until the file is repaired', async () => {
    put(good, lostFlush)
    await skepd.restart()
    assert.match((await skepd.request('GET', '/info')).text, /"LocalNodeState":"error".*is damaged: it has/)
    await skepd.terminate()
    put(good)
    await skepd.restart()
    assert.equal((await skepd.request('GET', '/services')).text.match(/"Name":"service-/g)?.length, 60)
  })
})

/** Damages a copy of the file. Most bytes are encrypted payload, so half of the seeds target SQLite's own structures. */
function damage(good: Buffer, seed: number): Buffer {
  const env = new SimulatedEnv(seed)
  const bytes = Buffer.from(good)
  const page = pageBytes * env.randomInt(bytes.length / pageBytes)
  const flip = (at: number) => bytes.fill(bytes.readUInt8(at) ^ (1 << env.randomInt(8)), at, at + 1)
  switch (seed % 6) {
    case 0:
      return bytes.subarray(0, env.randomInt(2) === 0 ? page : env.randomInt(bytes.length))
    case 1:
      return bytes.fill(env.randomInt(2) === 0 ? 0 : env.randomBytes(pageBytes), page, page + pageBytes)
    case 2:
      return flip(env.randomInt(bytes.length))
    case 3:
      return flip(page + env.randomInt(16))
    case 4:
      // The rows of the schema and of the small tables are at the ends of the first pages.
      return flip(pageBytes * (1 + env.randomInt(10)) - 1 - env.randomInt(2 ** (4 + env.randomInt(7))))
    default:
      return flip(env.randomInt(120))
  }
}
