import assert from 'node:assert/strict'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import type { DaemonProcess } from '../../lib/cluster/daemon-process.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { commandsOf } from '../../lib/clients/page-commands.js'

const restUrl = 'rest:http://10.201.0.254:8000/skep'
/** A small disk of the machine outside. */
const restDirectory = '/run/rest'
const chatScript = `http.createServer((request, response) =>
  request.on('data', (data) => fs.appendFileSync('/run/chat', data)).on('end', () => response.end())).listen(8001)`
const churnScript = `cd /a; while [ ! -e /tmp/calm ]; do
  for n in 1 2 3 4 5; do mkdir -p t/$n; for m in 1 2 3 4 5 6 7 8 9; do echo $m >t/$n/$m; done; ln -s 1 t/$n/link; done; rm -r t
done`
const skip = needs('cli', 'engine', 'nftables', 'apt', 'conda')

suite('targets that lose files, refuse deletions, fill up or vanish', { skip }, () => {
  const lab = new BackupLab()
  let restServer: DaemonProcess
  const checksum = () => lab.inTask('db', 'cat /a/file /b/file | md5sum')
  const untilIdle = (name: string) =>
    eventually(name, async () => (await lab.state(name)).activity === 'idle')
  const followInRepository = (part: string, setUp = ':') =>
    lab.restic(
      'services/db',
      `version; set -e; ${setUp}; ${commandsOf('docs/reference/backups.md', part)[0].text}`,
    )

  async function startRestServer(): Promise<void> {
    const root = unpackDebian('rest-server', {
      suite: 'trixie',
      packages: ['iptables'],
      alone: ['restic-rest-server'],
    })
    const { outside } = lab.hosts
    const flags = ['--path', restDirectory, '--append-only', '--private-repos']
    restServer = outside.spawn('rest-server', join(root, 'usr/bin/restic-rest-server'), flags)
    await eventually(
      'the REST server',
      () => !restServer.running || outside.run('ss -ltn').includes(':8000 '),
    )
    restServer.assertRunning()
  }

  async function assertRestores(): Promise<void> {
    const saved = await checksum()
    await lab.inTask('db', 'rm /a/file /b/file')
    await lab.run('skep volume restore one two')
    assert.equal(await checksum(), saved)
  }

  before(async () => {
    await lab.boot([{ engine: 'docker' }])
    await lab.cluster.init()
    await lab.follow('skep backup target')
    const flags =
      '-l skep.backup=@yearly -l skep.backup.mode=live --mount src=one,dst=/a --mount src=two,dst=/b'
    await lab.run(
      `docker service create -d --no-resolve-image --name db --stop-signal KILL ${flags} busybox sleep 9999`,
    )
    await eventually('the record', () => lab.state('db.1'))
    await lab.inTask('db', 'head -c 8388608 /dev/urandom >/a/file; echo first >/b/file')
    await lab.run('skep backup now db')
  })
  after(() => lab.stop())

  test('a restore of one of two volumes needs room for that one', async () => {
    const disk = join(lab.directory, 'disk')
    // Skep keeps 256 MiB free.
    await lab.hosts.host(1).exec('sh', '-ec', `mkdir ${disk}; mount -t tmpfs -o size=260m tmpfs ${disk}`)
    assert.match(
      await lab.run(`skep volume restore one --as ${disk}/one`, 1),
      /needs 8(\.0)? MiB, but the disk has room/,
    )
    assert.match(await lab.run('skep volume restore two --as small'), /6 B, verified/)
  })

  test('a backup fails if packs have vanished, and the next one is whole', async (t) => {
    // No later backup brings back the old beginning of this file, so the first one stays damaged.
    await lab.inTask('db', 'echo changed | dd of=/a/file conv=notrunc 2>&1')
    await lab.bucket.kill()
    await lab.run(`find ${lab.bucket.directory}/backups/services/db/data -size +1M -delete`)
    await lab.bucket.start(lab.hosts.outside)
    const { lastSuccessAt = assert.fail() } = await lab.state('db.1')
    const failure = await lab.run('skep backup now db', 1)
    t.diagnostic(failure)
    assert.match(failure, /has lost \d of its packs. The next backup stores their data again/)
    assert.equal((await lab.state('db.1')).lastSuccessAt, lastSuccessAt)
    await lab.run('skep backup now db')
    await assertRestores()

    assert.match(
      await lab.run('skep status', 1),
      /check of the repository services\/db failed: .* is damaged/,
    )
    // Each failure delays the next retry, whose lock would disturb the repair.
    await lab.run('skep backup check db', 1)
    await followInRepository('restic repair snapshots')
    await lab.run('skep backup check db && skep volume restore two --as kept')
  })

  test('files that vanish during a live backup fail neither it nor its restore', async () => {
    const { host, id } = await lab.task('db')
    await lab.inTask('db', `cat >/tmp/churn <<'END'\n${churnScript}\nEND`)
    await host.docker.ok(`exec -d ${id} sh /tmp/churn`)
    for (const round of [1, 2, 3])
      await lab.run(`skep backup now db && skep volume restore one --as round${round}`)
    await lab.inTask('db', 'touch /tmp/calm')
  })

  test('an append-only REST server takes backups, and its owner deletes the old ones', async () => {
    await lab.run(`mkdir ${restDirectory} && mount -t tmpfs -o size=40m tmpfs ${restDirectory}`)
    await lab.run(
      `echo "skep:{SHA}$(printf 'a secret' | openssl sha1 -binary | base64)" >${restDirectory}/.htpasswd`,
    )
    await startRestServer()
    lab.laptop.write('rest.ini', 'RESTIC_REST_USERNAME=skep\nRESTIC_REST_PASSWORD="a secret"\n')
    const target = `skep backup target ${restUrl} --key-file backup.key`
    assert.match(await lab.run(target, 1), /401/)
    await lab.run(`${target} --credentials rest.ini && skep backup now db && skep backup check db`)
    const { stdout } = await lab.laptop.run('skep status')
    assert.match(stdout, /does not let Skep delete old backups in services\/db/)
    const directory = `${restDirectory}/skep/services.db`
    await followInRepository('restic forget --host', `RESTIC_REPOSITORY=${directory}`)
    assert.equal(await lab.run(`ls ${directory}/snapshots | wc -l`), '1\n')
    await lab.run('skep keys rotate -y --backup-key-file new.key')
    await assertRestores()
    await lab.run('skep backup now db')
  })

  test('a target that is full, read-only or away stops no task, and the webhook hears of it', async (t) => {
    lab.hosts.outside.spawn('chat', process.execPath, ['-e', chatScript])
    await lab.run('skep label skep.notify=http://10.201.0.254:8001/hook')
    await lab.run('docker service update -d --label-add skep.backup.mode=stop db')
    const { id } = await lab.task('db')
    const failsWith = async (reason: RegExp) => {
      await lab.cluster.node(1).skepd.request('POST', '/skep/v1/backups/run?name=db')
      await untilIdle('db.1')
      const { problem } = await lab.state('db.1')
      t.diagnostic(problem)
      assert.match(problem, reason)
      assert.equal((await lab.task('db')).id, id)
    }
    await lab.run(`cat /dev/zero >${restDirectory}/filler`, 1)
    await failsWith(/507/)
    await lab.run(`rm ${restDirectory}/filler && mount -o remount,ro ${restDirectory}`)
    await failsWith(/500/)
    restServer.signal('SIGKILL')
    await failsWith(/connection refused/)
    await eventually('the message', () =>
      lab.laptop.ok("grep 'no success since .*backup of db.1 failed' /run/chat"),
    )
    await lab.run(`mount -o remount,rw ${restDirectory}`)
    await startRestServer()
    await lab.run('skep backup now db')
  })
})
