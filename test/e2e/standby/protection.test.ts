// What "protected" promises, on one real database with a past. The long tests beside this file have the other faults.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Database, dataPath, startSwarm, withStandby } from './database.js'

const skip = needs('cli', 'engine', 'nftables', 'apt')

test('a database with a past is protected only while it proves that', { skip }, async (t) => {
  const cluster = await startSwarm()
  const db = new Database(cluster, t)
  t.after(() => cluster.stop())
  await db.deploy()
  await db.insertRows(1)
  await db.sql(`alter system set recovery_target_time = '2020-01-01';
    alter system set primary_conninfo = 'host=gone.invalid';
    alter system set synchronous_standby_names = ''`)
  await db.deploy(withStandby)
  const { primary, standby, generation } = await db.untilProtected()

  await t.test('a commit waits for the standby', async () => {
    const receiver = await db.sql('select pid from pg_stat_wal_receiver', standby)
    // The primary gives a silent standby up after some seconds, so one script must see the wait.
    const waits = `select count(*) from pg_stat_activity where wait_event = 'SyncRep'`
    await db.shell(`kill -STOP ${receiver}`, standby)
    const seen = await db.shell(
      `psql -U app -qc 'create table waits ()' & writer=$!
      while kill -0 $writer; do [ "$(psql -U app -Atc "${waits}")" = 0 ] || { echo waiting; break; }; done`,
      primary,
    )
    await db.shell(`kill -CONT ${receiver}`, standby)
    assert.equal(seen, 'waiting')
  })

  await t.test(
    'a change of the settings reaches the standby, and a new password disturbs nothing',
    async () => {
      await db.shell(`sed -i 's/ trust$/ scram-sha-256/' ${dataPath}/pg_hba.conf`, primary)
      await db.sql(
        `alter system set work_mem = '7MB'; alter role app password 'new'; select pg_reload_conf()`,
        primary,
      )
      await eventually('the setting', async () => (await db.sql('show work_mem', standby, 'new')) === '7MB')
      await assert.rejects(db.sql('select 1', standby, 'wrong'), /password authentication failed/)
      await db.untilProtected()
    },
  )

  await t.test(
    "a certificate in a directory reaches the standby, whatever the logins' default role is",
    async () => {
      await db.sql(`create role owner; alter role all set role = owner`, primary, 'new')
      await db.shell(`mkdir ${dataPath}/certs && echo certificate >${dataPath}/certs/server.crt`, primary)
      await eventually('the certificate', () => db.shell(`cat ${dataPath}/certs/server.crt`, standby))
      await db.untilProtected()
      await db.sql('set role none; alter role all reset role', primary, 'new')
    },
  )

  await t.test('a standby that cannot start with a setting takes over its correction', async () => {
    const setLibraries = (value: string) =>
      db.sql(`alter system set shared_preload_libraries = ${value}`, primary, 'new')
    await setLibraries('missing')
    await db.untilUnprotected(/its standby .* does not run/)
    await setLibraries('default')
    await db.untilProtected()
  })

  await t.test('a standby that does not replay is no protection, and no drain switches to it', async () => {
    await db.sql('select pg_wal_replay_pause()', standby, 'new')
    await db.insertRows(5, primary, 'new')
    await db.untilUnprotected(/its replay is paused/)
    await eventually('the refusal of a drain', async () => {
      const { stdout } = await db.tryRun('drain', '--dry-run', primary.node.name)
      return stdout.includes('its standby is not in sync')
    })
  })

  await t.test('after a crash of the server, it still takes over with every row', async () => {
    await db.shell(`kill -KILL $(head -1 ${dataPath}/postmaster.pid)`, primary)
    assert.equal((await db.untilProtected(generation)).primary.slot, standby.slot)
    await db.assertWritable('new')
    assert.deepEqual((await db.readStatus()).warnings, [], 'heartbeats are no commits that need keeping')
  })
})
