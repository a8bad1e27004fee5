import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { after, before, suite, test } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

const [, page = ''] =
  /## Back up a dump.*?```yaml\n(.*?)```/s.exec(readFileSync('docs/backups.md', 'utf8')) ?? []
const composeFile = page.replace('POSTGRES_PASSWORD: change-me', 'POSTGRES_HOST_AUTH_METHOD: trust')
const skip = needs('cli', 'engine', 'nftables', 'apt', 'conda')

suite('restores of PostgreSQL that must not lose or mix rows', { skip }, () => {
  const lab = new BackupLab()
  const access = `${lab.bucket.url} --credentials aws.ini --key-file backup.key`
  const onThird = (line: string, code = 0) =>
    lab.run(`export DOCKER_HOST=tcp://10.201.0.3:2375; ${line}`, code)
  const sql = (node: number, statement: string) =>
    eventually('the database', async () => {
      const host = lab.hosts.host(node)
      const [id = assert.fail()] = await host.containersOf('shop_db')
      return host.docker.ok(`exec -i ${id} psql -h 127.0.0.1 -U postgres -At -v ON_ERROR_STOP=1`, statement)
    })
  const rowsOn = async (node: number) => (await sql(node, 'select * from notes')).trim().split('\n')
  const statusWith = (pattern: RegExp) =>
    eventually(String(pattern), async () => pattern.exec(await lab.run('skep status', 1)) ?? undefined)

  before(async () => {
    await lab.boot([1, 2, 3].map(() => ({ engine: 'docker' })))
    for (const { socketPath, docker } of lab.hosts.all) {
      await importAppImage(socketPath, 'postgres')
      await docker.ok('tag postgres postgres:15')
    }
    await lab.cluster.init(1, ['--availability', 'drain'])
    await lab.cluster.join(2, 'worker')
    await lab.follow('skep backup target')
  })
  after(() => lab.stop())

  test('a service with a dump must say what its backup saves', async () => {
    const deploy = (text: string, code = 0) => {
      lab.laptop.write('compose.yaml', text)
      return lab.run('skep deploy -c compose.yaml shop', code)
    }
    assert.match(await deploy(composeFile.replace(/.*backup.paths.*\n/, ''), 1), /needs skep.backup.paths/)
    const savingAll = composeFile.replace(/paths: .*/, 'paths: all')
    assert.match(await deploy(savingAll, 1), /would make a corrupt copy of the database/)
    // This leaves an old copy of the database's files in the bucket.
    await deploy(savingAll.replace('mode: live', 'mode: pause'))
    await sql(2, 'create table notes (note text primary key)')
    await lab.run('skep backup now shop')
    await deploy(composeFile)
    await sql(2, "insert into notes values ('saved')")
    assert.match(await lab.run('skep backup now shop'), /shop_data \(not saved\), shop_dumps .* ok$/m)
  })

  test('a drill with the usual credentials writes nothing to the bucket', async () => {
    const files = () => lab.run(`find ${lab.bucket.directory} -printf '%p %T@\\n' | sort`)
    const untouched = await files()
    assert.match(
      await onThird(`skep swarm restore --from ${access} --advertise-addr 10.201.0.3`),
      /makes no backups yet/,
    )
    await onThird(
      'docker node rm --force node-2 && docker node update --availability active $(docker node ls -q)',
    )
    await eventually('the node', async () => (await onThird('docker node ls')).includes('Ready'))
    await onThird('skep volume restore shop_dumps && skep volume forget shop_data')
    await sql(3, "insert into notes values ('drill')")
    assert.deepEqual(await rowsOn(3), ['saved', 'drill'])
    assert.match(await onThird(`skep backup target ${access}`), /read-only until/)
    for (const line of ['backup now', 'backup check', 'keys rotate -y --backup-key-file new.key'])
      assert.match(await onThird(`skep ${line}`, 1), /only reads its backups/)
    assert.match(await onThird('skep status', 1), /makes no backups until it takes over/)
    assert.equal(await files(), untouched)
    await onThird('docker swarm leave --force')
  })

  test('a worker that joins the restored manager again keeps its newer files', async (t) => {
    await sql(2, "insert into notes values ('newer')")
    await lab.run('docker swarm leave --force && docker -H tcp://10.201.0.2:2375 swarm leave')
    await lab.follow('skep swarm restore --from')
    await statusWith(/has shop_dumps again\n +If the host node-2 still has the files/)
    await lab.cluster.join(2, 'worker')
    const [, keepDumps = ''] = await statusWith(
      /has shop_dumps again\n +Keep these files.*\n +(skep volume use .*)/,
    )
    const refusal = await lab.run('skep volume restore --lost', 1)
    t.diagnostic(refusal)
    assert.match(refusal, /the backup is from \S+Z, and node-2 still has volume shop_dumps, in use at \S+Z/)
    await lab.run(keepDumps)
    const [keepData] = await statusWith(/^ +skep volume use shop_data .*/m)
    await lab.run(keepData)
    assert.deepEqual(await rowsOn(2), ['saved', 'newer'])
    await lab.run('skep backup take-over && skep backup now')
  })

  test('after the loss of its node, the database starts only on its dump', async (t) => {
    await lab.run('docker node update --availability active node-1')
    await lab.hosts.host(2).losePower()
    await eventually('the loss', async () => (await lab.state('shop_db.1')).lost.length > 0)
    assert.match(await lab.run('skep volume restore shop_data shop_dumps', 1), /leaves out volume shop_data/)
    const output = await lab.run('skep volume restore --lost', 1)
    t.diagnostic(output)
    assert.match(output, /^Restored shop_dumps on node-1/m)
    assert.match(output, /still lacks shop_data, which has no backup/)
    const { input: status } = await statusWith(/volume shop_data is on node-2, which is down/)
    assert.doesNotMatch(status, /skep volume restore|host rm --lost/)
    assert.deepEqual(await lab.hosts.host(1).containersOf('shop_db'), [])
    await lab.follow('skep volume restore shop_dumps')
    assert.deepEqual(await rowsOn(1), ['saved', 'newer'])
  })

  test('a stopped database has no good backup until it has written its dump', async () => {
    await lab.run('skep backup now shop')
    await sql(1, 'insert into notes select generate_series(3, 1000)')
    await lab.run('skep stop shop')
    assert.match(await lab.run('skep backup now shop', 1), /failed: shop_db.1 does not run/)
    assert.match(await lab.run('skep status', 1), /cannot save its latest writes: start it first/)
    await lab.run('skep start shop')
    await rowsOn(1)
    await lab.run('skep backup now shop && skep down -v -y shop')
    await lab.run('skep volume restore shop_dumps && skep deploy -c compose.yaml shop')
    assert.equal((await rowsOn(1)).length, 1000)
  })

  test("a database of 'docker stack deploy' keeps the rows in its image's VOLUME", async () => {
    const { docker } = lab.hosts.host(1)
    await lab.run('skep down -v -y shop && docker swarm update --task-history-limit 1')
    const before = await docker.ok('volume ls -q')
    const db = '{ image: postgres:15, environment: { POSTGRES_HOST_AUTH_METHOD: trust } }'
    lab.laptop.write('stack.yaml', `services: { db: ${db} }`)
    await lab.run('docker stack deploy --resolve-image never -c stack.yaml shop')
    await sql(1, 'create table notes as select generate_series(1, 1000)')
    assert.match(
      await lab.run('skep down --dry-run shop_db'),
      /loses its files in \/var\/lib\/postgresql\/data/,
    )
    for (const line of [
      'skep stop shop && skep start shop',
      'skep restart shop',
      'skep scale shop_db=0 && skep scale shop_db=1',
      'skep stop shop && docker container prune -f && skep start shop',
    ]) {
      await lab.run(line)
      assert.equal((await rowsOn(1)).length, 1000, line)
    }
    await lab.run('skep down -y shop')
    await eventually('the removal of the volume', async () => (await docker.ok('volume ls -q')) === before)
  })
})
