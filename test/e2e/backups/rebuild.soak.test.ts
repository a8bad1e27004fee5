import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { cachedFile } from '../../lib/runner/cache.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { unpackDebs } from '../../lib/images/packages.js'

const [, database = ''] = /```yaml\n(.*?)```/s.exec(readFileSync('docs/backups.md', 'utf8')) ?? []

/** The application's image inherits this volume, which would count as its data. */
const noData = '{ type: tmpfs, target: /var/lib/postgresql/data }'
/** The page's database, and a built application that adds a row for each visit and answers with their number. */
const composeFile = database
  .replace('POSTGRES_PASSWORD: change-me', 'POSTGRES_HOST_AUTH_METHOD: trust')
  .replace(
    'services:\n',
    `$&  web: { build: ., ports: ['8080:80'], stop_signal: SIGKILL, volumes: [${noData}] }\n`,
  )
const page = `#!/bin/sh
echo
psql -h db -U postgres -qAt -c 'create table if not exists visits (n serial primary key)' -c 'insert into visits default values' -c 'select count(*) from visits'
`
const dockerfile = 'FROM postgres:15\nCOPY page /www/cgi-bin/\nENTRYPOINT ["httpd", "-f", "-h", "/www"]\n'

function amcheckArchive(): string {
  return cachedFile('amcheck.tar', [], (scratch) => {
    const tree = unpackDebs(['postgresql-15', 'postgresql-client-15'], scratch)
    const files = ['bin/pg_amcheck', 'lib/amcheck.so'].map((name) => `usr/lib/postgresql/15/${name}`)
    execFileSync('tar', ['-C', tree, '-cf', join(scratch, 'amcheck.tar'), ...files])
    return join(scratch, 'amcheck.tar')
  })
}

const skip = needs('cli', 'engine', 'nftables', 'apt', 'conda')
test('docs/backups.md brings back a site whose three hosts were destroyed', { skip }, async (t) => {
  const lab = new BackupLab()
  t.after(() => lab.stop())
  const bootHosts = async () => {
    await lab.boot([{ engine: 'docker' }, { engine: 'docker-20' }, { engine: 'docker-20' }])
    // These hosts have no registry to pull it from.
    for (const { socketPath, docker } of lab.hosts.all) {
      await importAppImage(socketPath, 'postgres')
      await docker.ok('tag postgres postgres:15')
    }
  }
  const joinOthers = async () => {
    for (const number of [2, 3]) await lab.cluster.join(number, 'manager')
  }
  const visit = () =>
    eventually(
      'the site',
      async () =>
        Number(await lab.laptop.ok('wget -qO- -T 10 -t 1 http://10.201.0.3:8080/cgi-bin/page')) || undefined,
    )

  await bootHosts()
  await lab.cluster.init()
  await joinOthers()
  await lab.follow('skep backup target')
  lab.laptop.write('compose.yaml', composeFile)
  lab.laptop.write('Dockerfile', dockerfile)
  lab.laptop.write('page', page, 0o755)
  // The leader must fetch the image from the manager that builds it.
  await lab.run('DOCKER_HOST=tcp://10.201.0.2:2375 skep deploy -c compose.yaml shop')
  await visit()
  await lab.inTask(
    'shop_db',
    `psql -U postgres -c 'insert into visits select from generate_series(1, 100000)'`,
  )
  const beforeFirst = await visit()
  await lab.follow('skep backup now')
  await lab.follow('skep backup ls')
  await visit()
  await lab.follow('skep backup ls shop_data')
  await lab.follow('skep volume restore shop_data')
  const committed = await visit()
  assert.equal(committed, beforeFirst + 1)
  t.diagnostic(await lab.run('skep backup now shop'))

  await lab.destroy()
  await bootHosts()
  const startMs = performance.now()
  await lab.follow('skep swarm restore --from')
  await lab.follow('docker node rm --force')
  await joinOthers()
  assert.match(await lab.run('skep status', 1), /all backups are paused until shop_db.1 has shop_data again/)
  for (const { docker } of lab.hosts.all) assert.doesNotMatch(await docker.ok('volume ls'), /shop_data/)
  t.diagnostic(await lab.follow('skep volume restore --lost'))
  assert.equal(await visit(), committed + 1)
  t.diagnostic(`rebuilt in ${Math.round((performance.now() - startMs) / 1000)} s, with all ${committed} rows`)

  const { host, id } = await lab.task('shop_db')
  await host.request('PUT', `/containers/${id}/archive?path=/`, {
    body: readFileSync(amcheckArchive()),
    headers: { 'Content-Type': 'application/x-tar' },
  })
  const checked = await lab.inTask(
    'shop_db',
    '/usr/lib/postgresql/15/bin/pg_amcheck -U postgres --all --install-missing --heapallindexed --parent-check --verbose 2>&1',
  )
  assert.match(checked, /checking btree index "postgres.public.visits_pkey"/)
  await lab.run('skep backup now')
})
