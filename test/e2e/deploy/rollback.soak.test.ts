// Bad releases and rollbacks with real programs and their data.
import assert from 'node:assert/strict'
import { once } from 'node:events'
import { cpSync, mkdirSync, writeFileSync } from 'node:fs'
import { request, type IncomingMessage } from 'node:http'
import { join } from 'node:path'
import { text } from 'node:stream/consumers'
import { after, before, describe, test, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import type { CliResult } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { pythonImage } from '../../lib/images/python-image.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'

/** Only this node has the images. All other settings are the defaults. */
const deploy = { placement: { constraints: ['node.hostname==node-1'] } }
const postgres = {
  image: 'postgres',
  environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' },
  volumes: ['data:/var/lib/postgresql/data'],
  deploy,
}

/** Returns the mount and the command line that run a program of Debian 13 in an image of Debian 12. */
function newerProgram(path: string) {
  const tree = unpackDebian('databases', {
    suite: 'trixie',
    packages: ['postgresql-17', 'mariadb-server-core'],
  })
  const libraries = '/new/usr/lib/x86_64-linux-gnu'
  return {
    mount: `${tree}:/new:ro`,
    line: `${libraries}/ld-linux-x86-64.so.2 --library-path ${libraries} /new${path}`,
  }
}

describe('a release that fails', { skip: needs(...siteNeeds, 'apt') }, () => {
  let bed: SiteBed
  before(async () => {
    bed = await SiteBed.create('worker')
    for (const name of ['postgres', 'mariadb', 'sqlite'] as const)
      await importAppImage(bed.via.socketPath, name)
    await bed.via.docker.ok(`load -i ${pythonImage()}`)
    await bed.createProxy()
  })
  after(() => bed.stop())

  /** @returns the error output of a deployment, which must have failed and returned the service. */
  function returned(t: TestContext, name: string, { code, stdout, stderr }: CliResult): string {
    t.diagnostic(stderr)
    assert.equal(code, 2, stdout + stderr)
    assert.match(stderr, new RegExp(`^ +${name} runs its previous release again$`, 'm'), stdout + stderr)
    return stderr
  }

  test('a site with PostgreSQL, Alembic and uploads answers again without a further command', async (t) => {
    cpSync('test/e2e/deploy/rollback-app', join(bed.via.dir, 'app'), { recursive: true })
    mkdirSync(join(bed.via.dir, 'versions'))
    /** Each release brings one more migration. */
    function release(number: number, FAULT = '', ...flags: readonly string[]) {
      const sql = number === 1 ? 'create table uploads (name text)' : `alter table uploads add c${number} int`
      const previous = number === 1 ? 'None' : `'r${number - 1}'`
      writeFileSync(
        join(bed.via.dir, `versions/r${number}.py`),
        `from alembic import op\nrevision, down_revision = 'r${number}', ${previous}\ndef upgrade(): op.execute('${sql}')\n`,
      )
      const services = {
        db: { ...postgres, healthcheck: { test: 'pg_isready -h 127.0.0.1' } },
        migrate: {
          image: 'python',
          command: '-m alembic -c /app/alembic.ini upgrade head',
          volumes: ['./app:/app:ro', './versions:/versions:ro'],
          depends_on: { db: { condition: 'service_healthy' } },
          deploy,
        },
        web: {
          image: 'python',
          command: '/app/server.py',
          environment: { RELEASE: String(number), FAULT },
          volumes: ['./app:/app:ro', 'uploads:/uploads'],
          healthcheck: { test: 'wget -Y off -qO- 127.0.0.1/health', interval: '2s', start_period: '5s' },
          depends_on: { migrate: { condition: 'service_completed_successfully' } },
          deploy: { ...deploy, labels: { 'skep.http': 'shop.test:80', 'skep.http.tls': 'off' } },
        },
      }
      return bed.deployCompose('shop', { services, volumes: { data: {}, uploads: {} } }, ...flags)
    }

    const stored: string[] = []
    let sent = 0
    /** @returns the release that has stored an upload, or undefined after an error. */
    async function upload(): Promise<string | undefined> {
      const name = `file-${sent++}`
      const createConnection = () => bed.dial(bed.via, 80)
      const post = request({ createConnection, host: 'shop.test', method: 'POST', path: `/${name}` }).end()
      const [response] = (await once(post, 'response')) as [IncomingMessage]
      const body = await text(response)
      if (response.statusCode !== 200) return undefined
      stored.push(name)
      return body
    }
    /** Uploads during a command, and reports the longest time between two successes. Release 1 must answer after it. */
    async function underTraffic(what: string, command: Promise<CliResult>): Promise<CliResult> {
      const state = { isOver: false }
      const result = command.finally(() => (state.isOver = true))
      let [lastMs, longestMs, failed] = [performance.now(), 0, 0]
      for (; !state.isOver; await wait(100)) {
        const isStored = (await upload()) !== undefined
        longestMs = Math.max(longestMs, performance.now() - lastMs)
        if (isStored) lastMs = performance.now()
        else failed++
      }
      t.diagnostic(`${what}: ${(longestMs / 1000).toFixed(1)} s without service, ${failed} failed requests`)
      const { stdout, stderr } = await result
      assert.equal(await upload(), '1', stdout + stderr)
      return result
    }

    succeeded(await release(1))
    await bed.serves('http://shop.test')
    for (const [number, fault, cause] of [
      [2, 'crash', /cannot read the settings/],
      [3, '500', /http:\/\/shop\.test answers with 500/],
    ] as const)
      assert.match(returned(t, 'shop_web', await underTraffic(fault, release(number, fault))), cause)

    // A release whose health check never passes has not failed. It serves, because no other task does.
    const late = await release(4, 'unhealthy', '--timeout', '45s')
    assert.match(late.stderr, /its health check has not passed yet \(last check: .*500/)
    assert.deepEqual([late.code, await upload()], [3, '4'])

    succeeded(await release(5))
    assert.equal(await upload(), '5')
    for (const what of ['skep rollback', 'a second one'])
      t.diagnostic(succeeded(await underTraffic(what, bed.skep('rollback', 'shop'))))
    succeeded(await bed.skep('status', 'shop'))

    const sql = (query: string) => bed.inTask('shop_db', `psql -U postgres -Atc '${query}'`)
    assert.equal(await sql('select * from alembic_version'), 'r5')
    for (const names of [await sql('select name from uploads'), await bed.inTask('shop_web', 'ls /uploads')])
      assert.deepEqual(
        stored.filter((name) => !names.split('\n').includes(name)),
        [],
      )
  })

  const deployDatabase = (stack: string, db: object, ...flags: readonly string[]) =>
    bed.deployCompose(stack, { services: { db }, volumes: { data: {} } }, ...flags)

  test('PostgreSQL 15 returns to its data, which version 17 has refused', async (t) => {
    const sql = (query: string) =>
      eventually('the database', () => bed.inTask('pg_db', `psql -h 127.0.0.1 -U postgres -Atc '${query}'`))
    succeeded(await deployDatabase('pg', postgres))
    await sql('create table orders as select generate_series(1, 1000)')
    const { mount, line } = newerProgram('/usr/lib/postgresql/17/bin/postgres')
    const newer = { ...postgres, user: 'postgres', command: line, volumes: [...postgres.volumes, mount] }
    assert.match(returned(t, 'pg_db', await deployDatabase('pg', newer)), /database files are incompatible/)
    assert.equal(await sql('select count(*) from orders'), '1000')
  })

  test('MariaDB 10.11 returns to data that version 11.8 has opened, or has written before a crash', async (t) => {
    const old = { image: 'mariadb', volumes: ['data:/var/lib/mysql'], deploy }
    const sql = (query: string) =>
      eventually('the database', () => bed.inTask('maria_db', `mariadb -Ne '${query}'`))
    succeeded(await deployDatabase('maria', old))
    await sql(
      'create database shop; use shop; create table orders (id int primary key) select seq as id from seq_1_to_1000',
    )
    const { mount, line } = newerProgram('/usr/sbin/mariadbd')
    const server = `${line} --user=mysql --basedir=/new/usr --datadir=/var/lib/mysql`
    const write =
      'until mariadb -Ne "insert ignore into shop.orders values (0); select version()"; do sleep 0.1; done'
    for (const [script, cause, count] of [
      [`exec ${server} --no-such-option`, /unknown option/, 1000],
      [`${server} & ${write}; exit 1`, /^ +\| +11\.8\./m, 1001],
    ] as const) {
      const newer = { ...old, command: ['sh', '-c', script], volumes: [...old.volumes, mount] }
      assert.match(returned(t, 'maria_db', await deployDatabase('maria', newer)), cause)
      const found = await sql('select count(*) from shop.orders; check table shop.orders')
      assert.match(found, new RegExp(`^${count}\n.*status\tOK$`))
    }
  })

  test('an application with SQLite is not stopped in its upgrade, and returns to what that has committed', async (t) => {
    const release = (script: string, ...flags: readonly string[]) =>
      deployDatabase(
        'lite',
        {
          image: 'sqlite',
          command: ['sh', '-c', `${script}; exec httpd -f -p 80`],
          ports: ['8090:80'],
          healthcheck: { test: 'netstat -ltn | grep -q :80', interval: '1s', retries: 1 },
          volumes: ['data:/data'],
          deploy,
        },
        ...flags,
      )
    const sqlite = (...commands: readonly string[]) => `sqlite3 /data/db "${commands.join('" "')}"`
    const rows = () => bed.inTask('lite_db', sqlite('pragma integrity_check', 'select * from orders'))
    succeeded(await release(sqlite('create table if not exists orders as select 1 as id')))

    const killed = sqlite('begin', 'alter table orders add a default 2', '.shell killall -9 sqlite3')
    returned(t, 'lite_db', await release(`${killed}; exit 1`))
    assert.equal(await rows(), 'ok\n1')

    const slow = sqlite(
      'begin',
      'alter table orders add b default 3',
      '.shell until [ -e /data/go ]; do sleep 1; done',
      'commit',
    )
    const { code, stderr } = await release(`${slow}; exit 1`, '--timeout', '30s')
    assert.deepEqual([code, /previous release/.test(stderr)], [3, false], stderr)
    await bed.via.docker.ok(`exec ${await bed.swarm.taskOf('lite_db', bed.via)} touch /data/go`)
    await eventually('the upgraded table', async () => (await rows()) === 'ok\n1|3')
  })
})
