import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { BackupLab, describeData, fillData } from '../../lib/labs/backup-lab.js'
import { TestBrowser } from '../../lib/clients/browser.js'
import { rclonePath } from '../../lib/servers/bucket.js'
import { eventually } from '../../lib/eventually.js'
import { attackWithLink } from '../../lib/attacks/link-attack.js'
import { findProgram, needs } from '../../lib/needs.js'
import { startUi } from '../../lib/clients/ui-process.js'
import { firstSeed } from '../../sim/seeds.js'

const [docker, podman] = [2, 3]
const skip = needs('cli', 'engine', 'podman', 'nftables', 'conda', 'chromium')

suite('backups on workers with Docker and Podman', { skip }, () => {
  const lab = new BackupLab()
  const pathOf = async (node: number, name: string) =>
    (await lab.hosts.host(node).docker.ok(`volume inspect -f {{.Mountpoint}} ${name}`)).trim()
  const treeOf = async (node: number, name: string) => describeData(await pathOf(node, name))
  const create = async (
    name: string,
    flags: string,
    schedule = '-l skep.backup=@yearly -l skep.backup.mode=live',
  ) => {
    await lab.run(
      `docker service create -d --no-resolve-image --name ${name} --stop-signal KILL ${schedule} ${flags} whoami`,
    )
    await eventually('the record', () => lab.state(`${name}.1`))
  }
  let tree: string

  before(async () => {
    await lab.boot([{ engine: 'docker-20' }, { engine: 'docker' }, { engine: 'podman' }])
    await lab.cluster.init(1, ['--availability', 'drain'])
    for (const number of [docker, podman]) await lab.cluster.join(number, 'worker')
    await lab.hosts.host(docker).docker.ok('volume create data')
    await fillData(await pathOf(docker, 'data'), 8)
    tree = await treeOf(docker, 'data')
    await create('db', '--mount src=data,dst=/d')
  })
  after(() => lab.stop())

  test('a target that does not work changes nothing', async () => {
    const refusal = (url: string, file = 'aws.ini') =>
      lab.run(`skep backup target ${url} --credentials ${file} --key-file backup.key`, 1)
    lab.laptop.write('wrong.ini', lab.bucket.credentials.replace('change-me', 'guessed'))
    assert.match(await refusal(lab.bucket.url.replace('9000', '9001')), /connection refused/)
    assert.match(await refusal(`${lab.bucket.url}2`), /bucket does not exist/)
    assert.match(await refusal(lab.bucket.url, 'wrong.ini'), /signature|Access Denied/i)
    assert.match(
      await lab.run('skep status', 1),
      /db has the label skep.backup, but the swarm has no backup target/,
    )
    await lab.follow('skep backup target')
  })

  test('backups follow a moved volume, and each engine restores what the other has saved', async () => {
    await lab.run('skep backup now db && skep volume restore data --as copy --node node-3')
    assert.equal(await treeOf(podman, 'copy'), tree)
    await lab.run('skep volume move data node-3')
    assert.match(await lab.run('skep backup now db'), /^db.1 +data +node-3 .* ok$/m)
    await lab.inTask('db', 'touch /d/later')
    await lab.run('skep volume restore data --node node-2')
    assert.equal((await lab.task('db')).host.number, docker)
    assert.equal(await treeOf(docker, 'data'), tree)
  })

  test('--at chooses an older backup, and the replaced files stay', async () => {
    const [time = ''] =
      /\S+Z/.exec((await lab.run('skep backup ls data')).trim().split('\n').at(-1) ?? '') ?? []
    await lab.inTask('db', 'touch /d/newer')
    await lab.run('skep backup now db')
    assert.match(await lab.run('skep volume restore data --at 2020-01-01', 1), /no backup until 2020-01-01/)
    const [, kept = ''] =
      /are in volume (\S+)\.$/m.exec(await lab.run(`skep volume restore data --at ${time}`)) ?? []
    assert.equal(await treeOf(docker, 'data'), tree)
    assert.ok(existsSync(join(await pathOf(docker, kept), 'newer')))
    await lab.run('skep backup now db')
  })

  test("on Podman too, a task cannot lead restic to the bucket's credentials", () =>
    attackWithLink(lab, podman))

  test("a node's password opens no other repository", async () => {
    const other = `-r ${lab.bucket.url}/swarm snapshots`
    await lab.restic('swarm', other)
    await assert.rejects(lab.restic('services/db', other), /wrong password/)
  })

  test('neither a failed command nor empty data makes a backup', async () => {
    const listed = await lab.run('skep backup ls data')
    await lab.run(
      `docker service update -d --label-add skep.backup.paths=all --label-add 'skep.backup.before=echo no dump >&2; exit 3' db`,
    )
    assert.match(
      await lab.run('skep backup now db', 1),
      /skep.backup.before ended with code 3: its output is in the backup's recent runs \('skep backup history'\)/,
    )
    assert.match(await lab.run('skep backup history db'), /^ {2}\| no dump$/m)
    await lab.inTask('db', 'rm -r /d/*')
    await lab.run('docker service update -d --label-rm skep.backup.before db')
    await lab.run('skep backup now db', 1)
    assert.match(await lab.run('skep status', 1), /the backup of db.1 failed: its data is empty/)
    assert.equal(await lab.run('skep backup ls data'), listed)
  })

  test('the dashboard shows the failure, and the data without a backup', async (t) => {
    await create('cache', '--constraint node.hostname==node-3 --mount src=cache,dst=/d', '')
    const { ui, url, origin } = await startUi(lab.cluster.node(1).skepd.host)
    t.after(() => ui.signal('SIGKILL'))
    const browser = await TestBrowser.start()
    t.after(() => browser.stop())
    const { page } = browser
    await page.goto(url)
    await page.locator('main', { hasText: 'the backup of db.1 failed' }).waitFor()
    await page.goto(`${origin}/ui/backups`)
    await page.getByRole('row', { name: /db\.1 .*failed its data is empty/ }).waitFor()
    await page.getByRole('row', { name: /cache\.1 .*no backup/ }).waitFor()
    assert.deepEqual(await browser.violations(), [])
    await page.screenshot({ path: 'build/backups.png' })
  })

  test('a restore works when the old node is gone', async () => {
    await lab.cluster.shortenHeartbeats()
    await lab.hosts.host(docker).losePower()
    await eventually('the remedy', async () =>
      (await lab.laptop.run('skep status')).stdout.includes('skep host rm --lost'),
    )
    assert.match(await lab.run('skep volume restore --lost'), /^Restored data on node-3/m)
    assert.equal(await treeOf(podman, 'data'), tree)
    await lab.run(
      'docker swarm update --dispatcher-heartbeat 5s && docker node rm node-2 && skep backup now db',
    )
  })

  test('the check deletes drafts and old backups, but not those of earlier data', async () => {
    const snapshots = async () =>
      JSON.parse(await lab.restic('services/db', 'snapshots --json')) as {
        id: string
        hostname: string
        time: string
      }[]
    const { id } = (await snapshots()).findLast(({ hostname }) => hostname === 'skep') ?? assert.fail()
    const kept = (await snapshots()).filter(({ hostname }) => hostname === 'skep').length
    for (const hour of [1, 2, 3])
      await lab.restic('services/db', `rewrite --new-time '2026-01-01 0${hour}:00:00' ${id}`)
    await lab.run('skep backup check db')
    const left = await snapshots()
    assert.deepEqual([...new Set(left.map(({ hostname }) => hostname))], ['skep'])
    // restic also keeps the oldest one while a rule has room.
    assert.deepEqual(left.map(({ time }) => time.slice(0, 13)).slice(0, -kept), [
      '2026-01-01T01',
      '2026-01-01T03',
    ])
  })

  test('a directory and a single file come back, and a task that only reads them sees the change', async () => {
    const [directory, file] = [join(lab.directory, 'uploads'), join(lab.directory, 'settings.db')]
    mkdirSync(join(directory, 'inner'), { recursive: true })
    const write = (text: string) =>
      [file, join(directory, 'inner/photo')].forEach((path) => writeFileSync(path, text))
    write('saved')
    const binds = [directory, `${directory}/inner`, file].map(
      (path, at) => `--mount type=bind,src=${path},dst=/m${at}`,
    )
    // All hosts of the lab show these files, so Skep could not tell which are the right ones.
    await create('site', `--constraint node.hostname==node-3 ${binds.join(' ')}`)
    await lab.run(
      `docker service create -q --no-resolve-image --name reader --stop-signal KILL ${binds[0]},ro whoami`,
    )
    await lab.run('skep backup now site')
    write('spoiled')
    await lab.run(`skep volume restore ${directory} ${file}`)
    assert.equal(await lab.inTask('site', 'cat /m1/photo /m2'), 'savedsaved')
    await eventually(
      'the reader',
      async () => (await lab.inTask('reader', 'cat /m0/inner/photo')) === 'saved',
    )
  })

  async function sharedDirectory(): Promise<string> {
    await lab.run('mkdir shared')
    return join(lab.directory, 'shared')
  }

  async function sftpServer(): Promise<string> {
    await lab.run(
      'mkdir sftp && ssh-keygen -q -t ed25519 -N "" -f id && ssh-keygen -q -t ed25519 -N "" -f host',
    )
    const keys = ['--authorized-keys', join(lab.directory, 'id.pub'), '--key', join(lab.directory, 'host')]
    lab.hosts.outside.spawn('sftp', rclonePath(), [
      'serve',
      'sftp',
      '--addr',
      ':22',
      ...keys,
      join(lab.directory, 'sftp'),
    ])
    await eventually('the server', () => lab.laptop.ok('(cat id; ssh-keyscan 10.201.0.254) >ssh.txt'))
    assert.match(readFileSync(join(lab.directory, 'ssh.txt'), 'utf8'), /ssh-ed25519/)
    return 'sftp:skep@10.201.0.254:/backups --credentials ssh.txt'
  }

  // A new target is the costliest case, so the seed chooses one.
  const isSftp = firstSeed % 2 === 1
  test(
    `${isSftp ? 'an SFTP server' : 'a shared directory'} works as a target`,
    { skip: isSftp && !findProgram('ssh') && 'skipped: needs ssh' },
    async () => {
      const target = await (isSftp ? sftpServer() : sharedDirectory())
      await lab.run(
        `skep backup target ${target} --key-file backup.key && skep backup now db && skep volume restore data`,
      )
      assert.equal(await treeOf(podman, 'data'), tree)
    },
  )
})
