// Databases with a past, and the work that their owners do on them.
import assert from 'node:assert/strict'
import { after, before, describe, test, type TestContext } from 'node:test'
import type { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { needs } from '../../lib/needs.js'
import { Database, dataPath, startSwarm, withStandby } from './database.js'

describe('a database with a past', { skip: needs('cli', 'engine', 'nftables', 'apt') }, () => {
  let cluster: TestCluster
  before(async () => (cluster = await startSwarm()))
  after(() => cluster.stop())

  async function deploy(t: TestContext, keys = {}): Promise<Database> {
    const db = new Database(cluster, t)
    await db.deploy(keys)
    await db.insertRows(3)
    return db
  }

  async function assertSurvivesCrash(db: Database): Promise<void> {
    const { primary, generation } = await db.untilProtected()
    await db.insertRows(1)
    await primary.host.docker.ok(`kill ${(await primary.host.containersOf(db.service)).join(' ')}`)
    await db.untilProtected(generation)
    await db.assertWritable()
  }

  async function assertRefused(db: Database, keys: object, reason: RegExp): Promise<void> {
    const startedAt = await db.sql('select pg_postmaster_start_time()')
    const { code, stdout, stderr } = await db.tryDeploy({ ...withStandby, ...keys })
    assert.notEqual(code, 0)
    assert.match((stdout + stderr).replaceAll(/\s+/g, ' '), reason)
    assert.equal(await db.sql('select pg_postmaster_start_time()'), startedAt, 'the old task serves on')
  }

  test("another server's former standby is cloned once", async (t) => {
    const db = await deploy(t)
    await db.sql(`alter system set primary_conninfo = 'host=gone.invalid';
      alter system set primary_slot_name = 'gone'; alter system set recovery_min_apply_delay = '1h';
      alter system set hot_standby = off; alter system set wal_level = minimal; alter system set max_wal_senders = 0`)
    await db.deploy(withStandby)
    await db.untilProtected()
    assert.equal((await db.run('logs', 'db')).match(/copying the database/g)?.length, 1)
    await assertSurvivesCrash(db)
  })

  test('the restore of a dump doubles no row, and does not lock the standby out', async (t) => {
    const db = await deploy(t, withStandby)
    const psql = 'psql -qAt -U app'
    await db.untilProtected()
    await db.shell(`${psql} -c 'create table kept as select 1' postgres`)
    const { standby } = await db.untilProtected()
    await db.shell(
      `pg_dumpall -U app --clean | sed "/ROLE skep_/s/PASSWORD '.*'/PASSWORD 'old'/" >/tmp/dump.sql`,
    )
    await db.shell(`${psql} -f /tmp/dump.sql postgres`)
    assert.equal(await db.shell(`${psql} -c 'select count(*) from kept' postgres`), '1')

    // A new container must log in again.
    await standby.host.docker.ok(`kill ${(await standby.host.containersOf(db.service)).join(' ')}`)
    await db.untilUnprotected(/its standby/)
    await assertSurvivesCrash(db)
  })

  test('neither pg_stat_statements nor the log shows a password', async (t) => {
    const command = '-c shared_preload_libraries=pg_stat_statements -c log_statement=all'
    const db = await deploy(t, { ...withStandby, command })
    await db.untilProtected()
    await db.sql('create extension pg_stat_statements')
    assert.equal(await db.sql(`select query from pg_stat_statements where query ~ 'skep_'`), '')
    assert.doesNotMatch(await db.run('logs', 'db'), /alter role skep/)
  })

  // Only a newer psql refuses a number with the wrong decimal point.
  test('with a German locale and PostgreSQL 18, it is protected', { skip: needs('conda') }, async (t) => {
    for (const { socketPath } of cluster.hosts.all) await importAppImage(socketPath, 'postgres:18.6')
    const keys = { image: 'postgres:18.6', volumes: ['data:/var/lib/postgresql'] }
    await assertSurvivesCrash(
      await deploy(t, { ...withStandby, ...keys, environment: { LANG: 'de_DE.utf8' } }),
    )
  })

  const capabilities = ['CHOWN', 'DAC_OVERRIDE', 'FOWNER', 'SETGID', 'SETUID']
  for (const [name, keys] of Object.entries({
    'no capabilities, as the user postgres': { cap_drop: ['ALL'], user: 'postgres' },
    "only the entrypoint's capabilities": { cap_drop: ['ALL'], cap_add: capabilities },
  }))
    test(`with ${name}, it is protected`, async (t) => {
      await assertSurvivesCrash(await deploy(t, { ...withStandby, ...keys }))
    })

  test('a read-only pg_hba.conf needs no change', async (t) => {
    const db = new Database(cluster, t)
    db.writeFile('pg_hba.conf', 'local all all trust\nhost all all all scram-sha-256\n')
    const volumes = [`data:${dataPath}`, './pg_hba.conf:/etc/pg_hba.conf:ro']
    await db.deploy({ ...withStandby, volumes, command: '-c hba_file=/etc/pg_hba.conf' })
    await db.insertRows(1)
    await assertSurvivesCrash(db)
  })

  test('root without access to the files is refused, until it has that', async (t) => {
    const db = await deploy(t)
    const cap_add = ['CHOWN', 'DAC_READ_SEARCH', 'FOWNER', 'SETGID', 'SETUID']
    await assertRefused(db, { cap_drop: ['ALL'], cap_add }, /starts as root without DAC_OVERRIDE/)
    await db.deploy({ ...withStandby, cap_drop: ['ALL'], cap_add: [...cap_add, 'DAC_OVERRIDE'] })
    await db.untilProtected()
  })

  const createTablespace = async (db: Database) => {
    await db.shell('mkdir /tmp/fast && chown postgres /tmp/fast')
    await db.sql(`create tablespace fast location '/tmp/fast'`)
  }

  test('a tablespace is refused, until it is dropped', async (t) => {
    const db = await deploy(t)
    await createTablespace(db)
    await assertRefused(db, {}, /it has a tablespace in \/tmp\/fast/)
    await db.sql('drop tablespace fast')
    await db.deploy(withStandby)
    await db.untilProtected()
  })

  test('a later tablespace ends the protection, but the database serves and recovers', async (t) => {
    const db = await deploy(t, withStandby)
    await db.untilProtected()
    await createTablespace(db)
    await db.untilUnprotected(/it has a tablespace/)
    await db.assertWritable()
    assert.doesNotMatch(JSON.stringify((await db.readStatus()).problems), /is down|forget/)
    await db.sql('drop tablespace fast')
    await assertSurvivesCrash(db)
  })

  test('an entrypoint that moves PGDATA is refused, until the variable says so', async (t) => {
    const script = `PGDATA=${dataPath}/moved exec docker-entrypoint.sh "$$@"`
    const keys = { entrypoint: ['sh', '-c', script, 'sh'], command: 'postgres' }
    const db = await deploy(t, keys)
    await assertRefused(db, keys, /set the variable PGDATA/)
    await db.deploy({ ...withStandby, ...keys, environment: { PGDATA: `${dataPath}/moved` } })
    await assertSurvivesCrash(db)
  })

  test('a password that the variable lacks is refused, until it has it', async (t) => {
    const environment = { POSTGRES_INITDB_ARGS: '--no-sync --auth scram-sha-256' }
    const db = await deploy(t, { environment })
    await assertRefused(
      db,
      { environment: { POSTGRES_PASSWORD: 'stale' } },
      /check POSTGRES_USER and POSTGRES_PASSWORD/,
    )
    await db.deploy({ ...withStandby, environment })
    await db.untilProtected()
  })

  test('an edit restarts the primary in place if a switch would lose something', async (t) => {
    const keys = (options: string) => ({ ...withStandby, command: `-c wal_level=logical ${options}` })
    const db = await deploy(t, keys(''))
    const { primary, generation } = await db.untilProtected()

    await db.sql(`create unlogged table cache as select 7`)
    await db.deploy(keys('-c work_mem=5MB'))
    await db.untilProtected()
    assert.equal(await db.sql('table cache; drop table cache'), '7')

    await db.sql(`select pg_create_logical_replication_slot('feed', 'pgoutput')`)
    await db.deploy(keys('-c work_mem=6MB'))
    await db.untilProtected()
    assert.equal(await db.sql('select slot_name from pg_replication_slots'), 'feed')
    await eventually('the cost in the plan', async () => {
      const { stdout } = await db.tryRun('drain', '--dry-run', primary.node.name)
      return stdout.replaceAll(/\s+/g, ' ').includes('without its replication slots')
    })
    await db.sql(`select pg_drop_replication_slot('feed')`)

    await db.deploy(keys('-c max_connections=20'))
    const { standby } = await db.untilProtected()
    assert.equal(await db.sql('show max_connections'), '20')
    await eventually('the lower limit', async () => (await db.sql('show max_connections', standby)) === '20')
    assert.equal((await db.untilProtected()).generation, generation)
  })

  test('ALTER SYSTEM and pg_hba.conf are the same after a switch', async (t) => {
    const db = await deploy(t, withStandby)
    const { primary, generation } = await db.untilProtected()
    await db.shell(`echo 'host all intern all reject' >>${dataPath}/pg_hba.conf`)
    await db.sql(`alter system set shared_buffers = '24MB'`)
    await db.run('drain', primary.node.name)
    try {
      await db.untilFailover(generation)
      await db.assertWritable()
      assert.equal(await db.sql('show shared_buffers'), '24MB')
      assert.equal(
        await db.sql(`select auth_method from pg_hba_file_rules where user_name = '{intern}'`),
        'reject',
      )
    } finally {
      await db.manager.docker.ok(`node update --availability active ${primary.node.name}`)
    }
  })
})
