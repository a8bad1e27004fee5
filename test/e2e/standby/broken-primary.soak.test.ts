// A part of the primary breaks, although its host lives.
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import type { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Database, dataPath, startSwarm, withStandby } from './database.js'

describe('a broken primary', { skip: needs('cli', 'engine', 'nftables', 'apt') }, () => {
  let cluster: TestCluster
  before(async () => (cluster = await startSwarm()))
  after(() => cluster.stop())

  async function protect(t: TestContext, keys = {}) {
    const db = new Database(cluster, t)
    await db.deploy({ ...withStandby, ...keys })
    await db.insertRows(3)
    return { db, ...(await db.untilProtected()) }
  }
  const killServer = `kill -KILL $(head -1 ${dataPath}/postmaster.pid)`

  test('a recovery target from an earlier restore loses no row', async (t) => {
    const db = new Database(cluster, t)
    await db.deploy()
    await db.insertRows(1)
    await db.deploy(withStandby)
    const { standby } = await db.untilProtected()
    // The target lies after the clone, so that the standby first comes into sync.
    const target = await db.sql(`select now() + interval '12 s'`)
    await db.sql(`alter system set recovery_target_time = '${target}'`)
    await db.sql(`alter system set recovery_target_time = '${target}'`, standby)
    await db.shell(killServer, standby)
    await eventually('the target', async () => (await db.sql(`select now() > '${target}'`)) === 't')
    const { primary, generation } = await db.untilProtected()
    await db.insertRows(5)
    primary.host.cut('both')
    try {
      await db.untilFailover(generation)
      await db.assertWritable()
    } finally {
      primary.host.heal()
    }
    await db.untilProtected(generation)
  })

  test('each crash of the postmaster causes a failover', async (t) => {
    const { db } = await protect(t)
    for (let crashes = 0; crashes < 8; crashes++) {
      const { primary, generation } = await db.untilProtected()
      await db.insertRows(1)
      await db.shell(killServer, primary)
      await db.untilFailover(generation)
      await db.assertWritable()
    }
  })

  test('a full disk causes a failover, and the former primary returns once it has room', async (t) => {
    const { db, primary, generation } = await protect(t)
    const filler = `${primary.host.dir}/filler`
    try {
      await primary.host.exec('sh', '-c', `fallocate -l 16G ${filler}; cat /dev/zero >>${filler} || :`)
      await db.untilFailover(generation)
      await db.assertWritable()
    } finally {
      await primary.host.exec('rm', filler)
    }
    await db.untilProtected(generation)
  })

  test('a disk that hangs ends the protection, and then causes a failover', async (t) => {
    const { db, primary, generation } = await protect(t)
    await primary.host.exec('fsfreeze', '--freeze', primary.host.dir)
    try {
      await db.untilUnprotected(/no heartbeat|does not answer/)
      await db.untilFailover(generation)
      await db.assertWritable()
    } finally {
      await primary.host.exec('fsfreeze', '--unfreeze', primary.host.dir)
    }
    await db.untilProtected(generation)
  })

  test('clients that take all connections end the protection, but cause no failover', async (t) => {
    const { db, primary, generation } = await protect(t, { command: '-c max_connections=6' })
    const holder = `until psql -U app -c 'select pg_sleep(25)'; do :; done >/dev/null 2>&1`
    const held = db.shell(`for n in 1 2 3 4 5 6; do ${holder} & done; wait`, primary)
    await db.untilUnprotected(/too many clients/)
    await held
    assert.equal((await db.untilProtected()).generation, generation)
  })

  test('a rotated password and another POSTGRES_USER do not lock Skep out', async (t) => {
    const environment = { POSTGRES_INITDB_ARGS: '--no-sync --auth scram-sha-256' }
    const { db, primary, generation } = await protect(t, { environment })
    await db.sql(`alter role app password 'new'`)
    await primary.host.docker.ok(`kill ${(await primary.host.containersOf(db.service)).join(' ')}`)
    await db.untilProtected(generation)
    await db.assertWritable('new')

    await db.deploy({ ...withStandby, environment: { ...environment, POSTGRES_USER: 'other' } })
    await db.untilProtected()
    await db.assertWritable('new')
  })

  test('commits of a database that do not wait end the protection, until the advice is followed', async (t) => {
    const { db } = await protect(t)
    await db.sql('alter database app set synchronous_commit = off')
    await db.untilUnprotected(
      /the commits of database app do not wait for the standby: reset its synchronous_commit/,
    )
    await db.sql('alter database app reset synchronous_commit')
    await db.untilProtected()
  })
})
