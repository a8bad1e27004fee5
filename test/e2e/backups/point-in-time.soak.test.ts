import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readdirSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { commandsOf, fileOf } from '../../lib/clients/page-commands.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import type { Machine } from '../../lib/hosts/machine.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { ImageRoot } from '../../lib/images/image.js'
import { unpackDebs } from '../../lib/images/packages.js'
import { needs } from '../../lib/needs.js'
import { cachedFile } from '../../lib/runner/cache.js'
import { minioPath } from '../../lib/servers/bucket.js'

const page = 'docs/recipes.md'
const recipeFile = (name: string) => fileOf(page, name, 'Recover PostgreSQL')

/** A stand-in for Docker Hub's image. Hosts cannot reach Debian, so its `apt-get` copies packages that it has. */
const dockerfile = `FROM postgres
ADD pgbackrest.tar /packages/pgbackrest
COPY public.crt /packages/ca-certificates/usr/lib/ssl/cert.pem
COPY apt-get /bin/
RUN mkdir -pm 777 /var/log/pgbackrest && ln -s /usr/bin/pgbackrest /bin/
`
const aptGet = '#!/bin/sh\nfor word; do [ ! -d /packages/$word ] || cp -a /packages/$word/. /; done\n'

/** The bucket's name must resolve to the machine outside. */
const override = `services:
  db: &host { extra_hosts: ['s3.example.org:10.201.0.254'] }
  backup: *host
`

/** Returns an archive of Debian's pgBackRest with its libraries. */
function pgBackRestArchive(): string {
  return cachedFile('pgbackrest-files.tar', [], (scratch) => {
    const root = new ImageRoot()
    root.addFrom(unpackDebs(['pgbackrest'], scratch), '/usr/bin/pgbackrest')
    for (const name of readdirSync(root.path))
      if (!/^(usr|lib)/.test(name)) rmSync(join(root.path, name), { recursive: true })
    writeFileSync(join(scratch, 'files.tar'), root.pack())
    return join(scratch, 'files.tar')
  })
}

/** Starts MinIO with the bucket and the credentials of the recipe. pgBackRest speaks only HTTPS. */
async function startMinio(outside: Machine) {
  const directory = outside.path('/run/minio')
  const script = `mkdir -p ${directory}/data/postgres && cd ${directory}
    openssl req -x509 -newkey rsa:2048 -nodes -keyout private.key -out public.crt \
      -subj /CN=s3.example.org -addext subjectAltName=DNS:s3.example.org`
  execFileSync('sh', ['-ec', script], { stdio: 'pipe' })
  const server = outside.spawn(
    'minio',
    minioPath(),
    ['server', '--address', ':443', '--certs-dir', '/run/minio', '/run/minio/data'],
    { MINIO_ROOT_USER: 'skep-backups', MINIO_ROOT_PASSWORD: 'change-me', MINIO_UPDATE: 'off', HOME: '/run' },
  )
  await eventually('MinIO to listen', () => !server.running || server.log().includes('API:'))
  server.assertRunning()
  return server
}

test(
  `the recipe for point-in-time recovery in ${page}`,
  { skip: needs('cli', 'engine', 'nftables', 'conda', 'apt') },
  async (t) => {
    const cluster = await TestCluster.swarm([{ engine: 'docker' }], {
      args: laptopFlags,
      prepare: (hosts) => importAppImage(hosts.host(1).socketPath, 'postgres'),
    })
    t.after(() => cluster.stop())
    const minio = await startMinio(cluster.hosts.outside)
    const laptop = new Laptop(cluster.hosts.outside)
    const sql = async (query: string) => (await laptop.ok(`skep exec -T db psql -qAtc "${query}"`)).trim()

    const image = new Laptop(cluster.hosts.outside, '/run/image')
    image.write('Dockerfile', dockerfile)
    image.write('apt-get', aptGet, 0o755)
    await image.ok(
      `cp ${pgBackRestArchive()} pgbackrest.tar && cp /run/minio/public.crt . && docker build -t postgres:15 .`,
    )

    for (const name of ['compose.yaml', 'pgbackrest.conf']) laptop.write(name, recipeFile(name))
    laptop.write('compose.override.yaml', override)
    laptop.write('.env', 'PASSWORD=secret\n')
    await laptop.ok('skep deploy')
    await laptop.ok('skep run backup')

    await t.test(
      'a table returns as it was in the second before its drop, and others keep their rows',
      async () => {
        // All rows are newer than the backup. The last one is written two seconds before the drop.
        await laptop.ok(`skep exec -T db psql -v ON_ERROR_STOP=1 <<'SQL'
        create table orders (item text primary key);
        create table visits (n int);
        insert into orders select generate_series(1, 1000);
        select pg_sleep(1 - extract(epoch from clock_timestamp()) % 1);
        insert into orders values ('last');
        select pg_sleep(2);
        drop table orders;
        insert into visits values (1);
SQL`)
        const logs = await laptop.ok('skep logs db 2>&1')
        const [, dropped = assert.fail(logs)] =
          /(\d{4}\S+ [\d:]{8})\.\d+ \w+ .*drop table orders/.exec(logs) ?? []
        const before = new Date(Date.parse(`${dropped}Z`) - 1000).toISOString().slice(0, 19).replace('T', ' ')
        const [{ text }] = commandsOf(page, 'pgbackrest restore')
        const started = await sql('select pg_postmaster_start_time()')

        const recover = (time: string) => laptop.run(text.replace('2027-01-08 14:03:26', time))
        assert.notEqual(
          (await recover('2099-01-01 00:00:00')).code,
          0,
          'the archive does not reach that time',
        )
        const { code, stdout, stderr } = await recover(before)
        assert.equal(code, 0, stderr + stdout)
        assert.equal(await sql('select count(*), max(item) from orders'), '1001|last')
        assert.equal(await sql('select n, pg_postmaster_start_time() from visits'), `1|${started}`)
      },
    )

    await t.test('backups go on afterwards, and the status notices a bucket that is gone', async () => {
      await laptop.ok('skep run backup && skep status')
      minio.signal('SIGKILL')
      await minio.exit()
      assert.notEqual((await laptop.run('skep run backup')).code, 0)
      assert.match((await laptop.run('skep status')).stdout, /shop_backup is failing/)
      assert.match(await laptop.ok('skep history backup'), /^3 .* failed.*\n2 .* succeeded\n1 .* succeeded$/m)
    })
  },
)
