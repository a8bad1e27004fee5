import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { Disk } from '../../lib/hosts/disk.js'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { findProgram, needs } from '../../lib/needs.js'

/** Writes to a memory map before the first copy, and again while its service stops. */
const mapper = `import mmap, os, socket, sys, time
os.chdir(sys.argv[1])
os.mkfifo('fifo')
socket.socket(socket.AF_UNIX).bind('socket')
file = open('map', 'w+b')
file.truncate(4096)
pages = mmap.mmap(file.fileno(), 4096)
open('ready', 'w').close()
end = time.time() + 90
while not os.path.exists('stopping') and time.time() < end:
    pages[:3] = b'old'
    time.sleep(0.01)
pages[:3] = b'new'
open('stopped', 'w').close()
`
const server = `sh -c 'trap "touch /d/stopping; until [ -e /d/stopped ]; do sleep 0.1; done; exit" TERM; sleep 9999 & wait'`
const skip =
  needs('cli', 'engine', 'podman', 'nftables', 'conda') ||
  (!findProgram('python3') && 'skipped: needs python3')

suite('backups of odd data, and through routine work', { skip }, () => {
  const lab = new BackupLab()
  const target = `skep backup target ${lab.bucket.url} --credentials aws.ini --key-file backup.key`
  const pathOf = async (node: number, name: string) =>
    (await lab.hosts.host(node).docker.ok(`volume inspect -f {{.Mountpoint}} ${name}`)).trim()
  const create = async (name: string, node: number, flags: string, command = 'sleep 9999') => {
    const labels = '-l skep.backup=@yearly -l skep.backup.mode=stop'
    await lab.run(
      `docker service create -d --no-resolve-image --name ${name} --constraint node.hostname==node-${node} ${labels} ${flags} busybox ${command}`,
    )
    await eventually('the record', () => lab.state(`${name}.1`))
  }
  const killed = '--stop-signal KILL'

  // The removal of a container flushes the engine's own disk, which would hide dirty pages.
  const disk = new Disk(join(lab.directory, 'disk'))

  before(async () => {
    mkdirSync(disk.directory)
    await disk.create()
    await lab.boot([{ engine: 'docker' }, { engine: 'podman' }])
    await lab.cluster.init(1, ['--autolock'])
    await lab.cluster.join(2, 'worker')
    await lab.run(target)
    lab.laptop.write('mapper.py', mapper)
  })
  after(async () => {
    await disk.remove()
    await lab.stop()
  })

  for (const node of [1, 2]) {
    test(`the last write to a memory map is saved on node-${node}`, async () => {
      const name = `map${node}`
      await create(name, node, `--mount src=${name},dst=/d`, server)
      await lab.task(name)
      const path = await pathOf(node, name)
      await lab.run(
        `python3 mapper.py ${path} & until [ -e ${path}/ready ]; do sleep 0.1; done; skep backup now ${name}`,
      )
      await lab.run(`docker service rm ${name} && skep volume restore ${name} --as copy`)
      const copy = await pathOf(node, 'copy')
      assert.equal(await lab.run(`test -p ${copy}/fifo && head -c 3 ${copy}/map`), 'new')
    })
  }

  test('a write to a memory map just after a pause is in the next backup', async () => {
    const path = join(disk.directory, 'data')
    mkdirSync(path)
    await create('paused', 1, `${killed} -l skep.backup.mode=pause --mount type=bind,src=${path},dst=/d`)
    await lab.task('paused')
    const waitFor = (name: string) => `until [ -e ${path}/${name} ]; do sleep 0.1; done`
    await lab.run(
      `python3 mapper.py ${path} & ${waitFor('ready')}; skep backup now paused && touch ${path}/stopping; wait`,
    )
    // Files that changed within a second or two before a backup are read again anyway.
    await eventually('the file to age', () => Date.now() - statSync(join(path, 'map')).mtimeMs > 3000)
    await lab.run('skep backup now paused && docker service rm paused')
    assert.equal(
      await lab.restic('services/paused', `dump latest --host skep /paths${path}/map | head -c 3`),
      'new',
    )
  })

  test('a path with an odd name comes back, also twice, but replaces no other files', async () => {
    const path = join(lab.directory, '!a b:[ü]*$HOME')
    mkdirSync(path)
    await create('odd', 1, `${killed} --mount 'type=bind,src=${path},dst=/d'`)
    await lab.inTask('odd', 'echo saved >/d/file; ln -s /etc /d/link')
    await lab.run(`skep backup now odd && skep volume restore '${path}' && skep volume restore '${path}'`)
    assert.equal(await lab.inTask('odd', 'cat /d/file; readlink /d/link'), 'saved\n/etc')
    await lab.run('mkdir srv && echo kept >srv/file')
    assert.match(await lab.run(`skep volume restore '${path}' --as $PWD/srv`, 1), /choose a new name/)
    assert.equal(readFileSync(join(lab.directory, 'srv/file'), 'utf8'), 'kept\n')
    await lab.run('docker service rm odd')
  })

  test('a renamed service gets the backups of its old name, after a prune', async () => {
    await create('old', 1, `${killed} --mount src=data,dst=/d`)
    await lab.inTask('old', 'echo first >/d/file')
    await lab.run('skep backup now old && docker service rm old')
    await create('db', 1, `${killed} --mount src=data,dst=/d`)
    await lab.inTask('db', 'echo second >/d/file')
    await lab.hosts.host(1).docker.ok('volume prune -af')
    await lab.run('skep backup now db && skep volume restore data --replica old.1')
    assert.equal(await lab.inTask('db', 'cat /d/file'), 'first')
  })

  test("a stack's first dumps run side by side, and a slow one holds up no other", async () => {
    const flags = '-l com.docker.stack.namespace=shop -l skep.backup.mode=live -l skep.backup.paths=all'
    const dump = "-l 'skep.backup.before=until [ -e /d/go ]; do sleep 1; done'"
    await create('shop_slow', 1, `${flags} --mount src=dumps,dst=/d ${dump}`)
    await create('shop_db', 2, `${flags} --mount src=orders,dst=/d -l skep.backup.before=true`)
    const both = lab.run('skep backup now shop')
    await eventually('the quick backup', async () =>
      /^shop_db.1 .* ok$/m.test(await lab.run('skep backup ls')),
    )
    await lab.inTask('shop_slow', 'touch /d/go')
    await both
    await lab.run('skep backup check shop && docker service rm shop_slow shop_db')
  })

  test('restic uses the proxy of the credentials', async () => {
    lab.laptop.write('proxy.ini', `${lab.bucket.credentials}HTTP_PROXY=http://127.0.0.1:1\n`)
    assert.match(await lab.run(target.replace('aws.ini', 'proxy.ini'), 1), /proxyconnect/)
  })

  test('backups to a wiped bucket fail until the target was off', async () => {
    await lab.bucket.kill()
    await lab.run(`rm -r ${lab.bucket.directory}/backups`)
    await lab.bucket.start(lab.hosts.outside)
    assert.match(await lab.run('skep backup now db', 1), /there is no repository/)
    assert.match(await lab.run(target, 1), /there is no repository/)
    await lab.run(`skep backup target off && ${target} && skep backup now`)
  })

  test('no log has a secret', () => {
    const key = readFileSync(join(lab.directory, 'backup.key'), 'utf8').trim()
    for (const { skepd } of lab.cluster.nodes)
      for (const secret of [key, 'change-me']) assert.ok(!skepd.log().includes(secret))
  })

  test('a rebuild keeps the users, after the keys were rotated', async () => {
    await lab.run('skep label skep.access.listen=:2376 && skep user add alice --role admin --output alice')
    await lab.run('docker swarm unlock-key --rotate && docker swarm ca --rotate -q && skep backup now db')
    await lab.run('docker swarm leave --force && docker volume rm -f data')
    await lab.run('docker swarm init --advertise-addr 10.201.0.1')
    assert.match(await lab.run(target, 1), /has the backups of another swarm/)
    await lab.run('docker swarm leave --force')
    await lab.follow('skep swarm restore --from')
    await lab.run('skep volume restore --lost')
    assert.equal(await lab.inTask('db', 'cat /d/file'), 'first')
    assert.match(await lab.run('skep user ls'), /alice/)
  })
})
