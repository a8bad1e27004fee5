import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { cachedFile } from '../../lib/runner/cache.js'
import { needs } from '../../lib/needs.js'
import { commandsOf, fileOf } from '../../lib/clients/page-commands.js'
import { online } from '../../lib/runner/sandbox.js'

const page = 'docs/recipes.md'
const composeFile = `name: shop
services:
  web:
    image: busybox
    command: sleep 1000000
    stop_signal: SIGKILL
    volumes: [uploads:/uploads]
    deploy: { labels: { skep.backup: '@yearly', skep.backup.mode: live } }
  db:
    image: postgres:15
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 2s, start_period: 2m }
    deploy: { labels: { skep.backup: '@yearly', skep.backup.mode: stop } }
volumes:
  uploads:
  data:
`

/** Returns an archive of conda-forge's PostgreSQL, for `/opt/MAJOR`. Debian's 15 can be too recent for this 17. */
function postgresArchive(major: number): string {
  return cachedFile(`postgres-${major}.tar`, [], (scratch) => {
    const [prefix, archive] = [join(scratch, 'prefix'), join(scratch, 'files.tar')]
    const flags = ['-qy', '--override-channels', '-c', 'conda-forge', '--relocate-prefix', `/opt/${major}`]
    execFileSync(
      ...online('micromamba', 'create', ...flags, '-r', scratch, '-p', prefix, `postgresql=${major}`),
    )
    // These programs also load parts of glibc that the base image lacks.
    execFileSync(
      'sh',
      [
        '-ec',
        'cp /lib/*-linux-gnu/libdl.so.2 /lib/*-linux-gnu/librt.so.1 /lib/*-linux-gnu/libpthread.so.0 lib',
      ],
      { cwd: prefix },
    )
    execFileSync('tar', [
      '-C',
      prefix,
      '--exclude=*.a',
      '--exclude=terminfo',
      '-cf',
      archive,
      'bin',
      'lib',
      'share',
    ])
    return archive
  })
}

suite(`the recipes for data in ${page}`, { skip: needs('cli', 'engine', 'nftables', 'conda', 'apt') }, () => {
  const lab = new BackupLab()
  const follow = (part: string) => lab.run(`set -e; ${commandsOf(page, part)[0].text}`)
  /** Asks as an application does: by the service's name, with its own user and password. */
  const ask = (sql: string) => lab.inTask('shop_db', `psql postgres://app:word@db/orders -qAtc "${sql}"`)

  before(async () => {
    await lab.boot([{ engine: 'docker' }])
    await importAppImage(lab.hosts.host(1).socketPath, 'postgres')
    for (const major of [15, 17]) {
      lab.laptop.write(
        'image/Dockerfile',
        `FROM postgres\nADD files.tar /opt/${major}\nENV PATH=/opt/${major}/bin:/bin\n`,
      )
      await lab.run(`cp ${postgresArchive(major)} image/files.tar && docker build -t postgres:${major} image`)
    }
    await lab.cluster.init()
    await lab.follow('skep backup target')
    lab.laptop.write('compose.yaml', composeFile)
    await lab.run('skep deploy')
  })
  after(() => lab.stop())

  test('one file comes back with its owner, while the others and the task stay', async () => {
    await lab.inTask('shop_web', 'cd /uploads; echo logo >logo.png; chown 33 logo.png; echo old >other')
    await lab.run('skep backup now web')
    await lab.inTask('shop_web', 'cd /uploads; rm logo.png; echo new >other')
    const { id } = await lab.task('shop_web')
    await follow('logo.png')
    assert.equal(
      await lab.inTask('shop_web', 'cd /uploads; cat logo.png other; stat -c %u logo.png'),
      'logo\nnew\n33',
    )
    assert.equal((await lab.task('shop_web')).id, id)
    await lab.run('skep status')
  })

  test('PostgreSQL goes from 15 to 17 with its users and rows, and can go back', async () => {
    await lab.inTask(
      'shop_db',
      `psql -U postgres -c "create user app password 'word'" -c 'create database orders owner app'`,
    )
    await ask('create table sold (n serial); insert into sold select from generate_series(1, 1000)')
    const sell = () =>
      ask('insert into sold default values; select count(*), max(n), left(version(), 13) from sold')
    assert.equal(await sell(), '1001|1001|PostgreSQL 15')
    await lab.run('skep backup now db')

    lab.laptop.write('upgrade.yaml', fileOf(page, 'upgrade.yaml'))
    lab.laptop.write('.env', 'PASSWORD=secret\n')
    await follow('pg_dumpall')
    lab.laptop.write(
      'compose.yaml',
      composeFile.replace('postgres:15', 'postgres:17').replaceAll('data:', 'data17:'),
    )
    await follow('--leave-data')
    assert.equal(await sell(), '1002|1002|PostgreSQL 17')
    await lab.task('shop_web')
    await lab.run('skep status && skep volume restore db')
    assert.equal(await sell(), '1002|1002|PostgreSQL 17')

    lab.laptop.write('compose.yaml', composeFile)
    await follow('--leave-data')
    assert.equal(await sell(), '1002|1002|PostgreSQL 15')
  })
})
