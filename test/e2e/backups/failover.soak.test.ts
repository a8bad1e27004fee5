// `sim/cluster/failover` has the races. This file has real databases, and `failover-faults` the real watchdog.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { acknowledgeFailovers, BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

/** `sql` reads statements, and `check` prints `ok` if the database is whole. */
const databases = {
  postgres: {
    directory: '/var/lib/postgresql/data',
    sql: 'psql -h 127.0.0.1 -U postgres -qAt -v ON_ERROR_STOP=1',
    check: `pg_amcheck -U postgres --install-missing --heapallindexed postgres && psql -U postgres -Atc "select 'ok' where
      (select sum(abalance) from pgbench_accounts) = (select sum(delta) from pgbench_history)"`,
  },
  mariadb: {
    directory: '/var/lib/mysql',
    sql: 'mariadb -N test',
    check: `mariadb -N test -e 'check table ledger extended' | cut -f 4 | tr A-Z a-z`,
  },
  sqlite: {
    directory: '/data',
    sql: `sqlite3 -bail -cmd '.timeout 20000' /data/db`,
    check: `sqlite3 /data/db 'pragma integrity_check'`,
  },
} as const
const names = ['postgres', 'mariadb', 'sqlite'] as const
type Name = (typeof names)[number]

const labels = { 'skep.backup': '* * * * *', 'skep.backup.mode': 'pause', 'skep.failover': '1m' }
const page = `#!/bin/sh\necho; psql -h postgres -U postgres -Atc 'select count(*) from pgbench_branches'`
const stack = {
  services: {
    ...Object.fromEntries(
      names.map((name) => [
        name,
        {
          image: name,
          environment: { POSTGRES_PASSWORD: 'secret' },
          volumes: [`${name}:${databases[name].directory}`],
          healthcheck: {
            test: `echo 'select 1;' | ${databases[name].sql}`,
            interval: '3s',
            start_period: '2m',
          },
          deploy: { labels, placement: { constraints: ['node.hostname != node-1'] } },
        },
      ]),
    ),
    site: {
      image: 'postgres',
      command: ['sh', '-c', 'mkdir /cgi-bin; echo "$$PAGE" >/cgi-bin/page; chmod +x /cgi-bin/page; httpd -f'],
      environment: { PAGE: page, PGDATABASE: 'postgres', PGPASSWORD: 'secret', PGCONNECT_TIMEOUT: '2' },
      ports: ['8080:80'],
      deploy: { placement: { constraints: ['node.hostname == node-1'] } },
    },
  },
  volumes: Object.fromEntries(names.map((name) => [name, {}])),
}

suite(
  'databases that outlive their host',
  { skip: needs('cli', 'engine', 'nftables', 'conda', 'apt') },
  () => {
    const lab = new BackupLab()
    const query = (name: Name, sql: string) =>
      lab.inTask(`shop_${name}`, `echo '${sql};' | ${databases[name].sql}`)
    const containers = () => Promise.all(names.map(async (name) => (await lab.task(`shop_${name}`)).id))
    const siteAnswers = async () =>
      (await lab.laptop.run('curl -sm 3 10.201.0.1:8080/cgi-bin/page')).stdout === '5\n'
    const saved = new Map<Name, number>()

    /** Counts a ledger's rows, and waits for a scheduled backup that begins afterwards. */
    async function nextBackup(name: Name): Promise<number> {
      const state = () => lab.state(`shop_${name}.1`)
      saved.set(name, Number(await query(name, 'select count(*) from ledger')))
      await eventually('the running backup', async () =>
        ['idle', 'waiting'].includes((await state()).activity),
      )
      const { lastSuccessAt } = await state()
      const { problem, stoppedMs = 0 } = await eventually('the next backup', async () => {
        const now = await state()
        return (now.lastSuccessAt !== lastSuccessAt || now.problem !== '') && now
      })
      assert.equal(problem, '')
      return stoppedMs
    }

    before(async () => {
      await lab.boot([{ engine: 'docker-20' }, { engine: 'docker', hasDisk: true }, { engine: 'docker-20' }])
      await lab.cluster.init()
      for (const { socketPath } of lab.hosts.all)
        for (const name of names) await importAppImage(socketPath, name)
      await lab.cluster.join(2, 'manager')
      await lab.follow('skep backup target')
      lab.laptop.write('stack.json', JSON.stringify({ version: '3.8', ...stack }))
      await lab.run('docker stack deploy --resolve-image never -c stack.json shop')
      for (const name of names)
        await eventually(name, () => query(name, 'create table ledger (n int primary key)').then(() => true))
      await lab.cluster.join(3, 'manager')
      await query('sqlite', 'pragma journal_mode = wal')
      await eventually('pgbench', () =>
        lab.inTask('shop_site', 'pgbench -h postgres -U postgres -i -s 5').then(() => true),
      )
    })
    after(() => lab.stop())

    test('a backup each minute fails no transaction, and restarts nothing', async (t) => {
      const first = await containers()
      const load = 'pgbench -h postgres -U postgres -n -c 4 -R 50 -T 900'
      await lab.inTask('shop_site', `(${load} || :; echo ended) >/tmp/errors 2>&1 </dev/null &`)
      for (const name of names) {
        const inserts = 'while sleep 0.05; do echo "insert into ledger values ($((n += 1)));"; done'
        await lab.inTask(
          `shop_${name}`,
          `(${inserts} | ${databases[name].sql}) >/tmp/errors 2>&1 </dev/null &`,
        )
      }
      for (let round = 0; round < 3; round++)
        t.diagnostic(
          `pauses of ${names.join(', ')}: ${(await Promise.all(names.map(nextBackup))).join(', ')} ms`,
        )
      for (const name of [...names, 'site'])
        assert.equal(await lab.inTask(`shop_${name}`, `sed '/^pgbench (/d' /tmp/errors`), '')
      assert.deepEqual(await containers(), first)
      assert.ok(await siteAnswers())
      assert.doesNotMatch(await lab.run('skep status'), /fail over/)
    })

    test('after a power loss, the site answers again with every saved row, and nobody types a command', async (t) => {
      const startMs = performance.now()
      const report = (what: string) =>
        t.diagnostic(`${what} after ${Math.round((performance.now() - startMs) / 1000)} s`)
      await lab.hosts.host(2).losePower()
      lab.hosts.host(2).unplug()
      await Promise.all([
        eventually('the site', siteAnswers).then(() => report('the site answers')),
        ...names.map((name) =>
          eventually(name, () => query(name, 'select 1')).then(() => report(`${name} answers`)),
        ),
      ])
      for (const name of names) {
        // A failover ends with a backup, and the engine refuses `exec` during its pause.
        await eventually(
          'a new backup',
          async () => (await lab.state(`shop_${name}.1`)).lastRestore?.recovery?.step === 'ended',
        )
        const rows = saved.get(name) ?? 0
        assert.ok(rows > 100)
        assert.equal(await query(name, `select count(*) from ledger where n <= ${rows}`), String(rows))
        assert.equal(await lab.inTask(`shop_${name}`, databases[name].check), 'ok')
      }
    })

    test('the old host keeps its files, and the status fails until a person has read it', async (t) => {
      const old = lab.hosts.host(2)
      old.plug()
      await Promise.all([lab.cluster.node(2).skepd.restart(), old.startEngine()])
      await eventually('node-2', async () => !(await lab.run('docker node ls')).includes('Down'))
      const status = await lab.run('skep status', 1)
      t.diagnostic(status)
      assert.equal(status.match(/has failed over from node-2 to node-3/g)?.length, 3)
      await lab.run(acknowledgeFailovers)
      await eventually('a green status', () => lab.run('skep status'))
      assert.equal((await lab.task('shop_postgres')).host.number, 3)
      assert.equal(await old.docker.ok('run --rm -v shop_postgres:/d busybox cat /d/PG_VERSION'), '15\n')
    })
  },
)
