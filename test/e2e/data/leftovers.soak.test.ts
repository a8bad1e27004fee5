import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import type { NodeVolumeList } from '../../../src/routes/schema/local-volumes.js'
import type { PruneResult } from '../../../src/routes/schema/prune.js'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { needs } from '../../lib/needs.js'

const skip = needs('cli', 'engine', 'nftables', 'apt', 'conda')

const shop = (release: number) => `
services:
  db:
    image: postgres
    environment: { POSTGRES_HOST_AUTH_METHOD: trust, RELEASE: '${release}' }
    volumes: [data:/var/lib/postgresql/data]
  web:
    image: postgres
    entrypoint: [sh, -c, 'echo a >$$(mktemp -p /uploads); echo b >/cache/page; exec sleep 9999']
    stop_signal: SIGKILL
    environment: { RELEASE: '${release}' }
    volumes: [uploads:/uploads, cache:/cache]
    deploy:
      update_config: { monitor: 1s }
      labels: { skep.scratch: '/cache,/var/lib/postgresql/data', skep.backup: '@daily', skep.backup.mode: stop }
volumes: { data: {}, uploads: {}, cache: {} }
`

suite('the leftovers of a year', { skip }, () => {
  const lab = new BackupLab()
  const list = async () =>
    (JSON.parse(await lab.run('skep volume ls --format json')) as NodeVolumeList).volumes
  const findHome = async (name: string) =>
    Number((await list()).find((row) => row.name === name && row.recorded)?.hostname.at(-1))
  const sql = (statement: string) =>
    eventually('the database', async () => {
      const host = lab.hosts.host(await findHome('shop_data'))
      const [id = assert.fail()] = await host.containersOf('shop_db')
      return host.docker.ok(`exec -i ${id} psql -h 127.0.0.1 -U postgres -At -v ON_ERROR_STOP=1`, statement)
    })
  const deploy = (stack: string, text: string) => {
    lab.laptop.write('compose.yaml', text)
    return lab.run(`skep deploy -c compose.yaml ${stack}`)
  }
  const moveOn = async (name: string) =>
    lab.run(`skep volume move ${name} node-${((await findHome(name)) % 3) + 1} --replace`)

  before(async () => {
    await lab.boot([1, 2, 3].map(() => ({ engine: 'docker' })))
    for (const { socketPath } of lab.hosts.all) await importAppImage(socketPath, 'postgres')
    await lab.cluster.init(1)
    for (const number of [2, 3]) await lab.cluster.join(number, 'worker')
    await lab.follow('skep backup target')
  })
  after(() => lab.stop())

  test('a prune deletes only duplicates, and one more command deletes the rest', async (t) => {
    await deploy('shop', shop(1))
    await sql('create table notes (note int); insert into notes values (0)')
    await lab.run('skep backup now shop_web')
    await lab.run('skep volume restore shop_uploads')
    for (const round of [1, 2, 3]) {
      await moveOn('shop_data')
      await sql(`insert into notes values (${round})`)
    }
    await moveOn('shop_uploads')
    await deploy('shop', shop(2))
    const drained = `node-${await findHome('shop_uploads')}`
    await lab.run(`skep drain --move-data --wait ${drained}`)
    await lab.run(`docker node update --availability active ${drained}`)
    await sql('insert into notes values (4)')
    await deploy('blog', shop(1).replace(/, skep.backup.*stop/, ''))
    await lab.run('skep down blog --yes')

    const listLeft = async (name: string) =>
      (await list()).filter((row) => row.name.startsWith(name) && row.leftover)
    const [databases, uploads] = [await listLeft('shop_data'), await listLeft('shop_uploads')]
    const edited = uploads.find(({ name }) => name === 'shop_uploads') ?? assert.fail()
    const host = lab.hosts.host(Number(edited.hostname.at(-1)))
    const path = (await host.docker.ok('volume inspect -f {{.Mountpoint}} shop_uploads')).trim()
    await host.exec(
      'sh',
      '-c',
      `cd ${path}; f=$(ls | head -n 1); touch -r $f ../time; echo z >$f; touch -r ../time $f`,
    )

    t.diagnostic(await lab.run('skep volume ls'))
    const pruned = await lab.run('skep prune')
    t.diagnostic(pruned)
    t.diagnostic(await lab.run('skep volume ls'))
    assert.ok(databases.length >= 3)
    assert.equal((await listLeft('shop_data')).length, databases.length)
    assert.match(pruned, /^DELETED LEFTOVER.*\n(.+\n)*shop_uploads\S* /m)
    assert.match(
      pruned,
      new RegExp(`^shop_uploads on ${edited.hostname} stays, because some of its files`, 'm'),
    )
    assert.match(pruned, /^shop_uploads-before-\w+ on \S+ stays/m)
    assert.match(pruned, /^blog_data on \S+ stays/m)

    const [command] = /(?<=^ +)skep prune --volumes/m.exec(pruned) ?? assert.fail()
    assert.match(await lab.run(command, 1), /no terminal to ask on: add --yes/)
    assert.equal((await listLeft('shop_data')).length, databases.length)
    const { leftovers = [] } = JSON.parse(
      await lab.run(`${command} --dry-run --format json 2>/dev/null`),
    ) as PruneResult
    assert.ok(leftovers.length > databases.length && leftovers.every(({ keptBecause }) => !keptBecause))
    t.diagnostic(await lab.run(`${command} --yes`))
    t.diagnostic(await lab.run('skep volume ls'))
    assert.deepEqual(
      (await list()).filter(({ leftover }) => leftover),
      [],
    )
    assert.equal(await sql('select sum(note) from notes'), '10\n')
  })
})
