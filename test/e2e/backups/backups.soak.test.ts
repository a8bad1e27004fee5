import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, suite, test } from 'node:test'
import { newKey } from '../../../src/cli/key-file.js'
import { BackupLab, describeData, fillData } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import { attackWithLink } from '../../lib/attacks/link-attack.js'
import { needs } from '../../lib/needs.js'
import { commandsOf } from '../../lib/clients/page-commands.js'

// `faults` and `rebuild` have three hosts. `sim/cluster/backups` has the races.

suite('backups with real restic and S3', { skip: needs('cli', 'engine', 'nftables', 'conda') }, () => {
  const lab = new BackupLab()
  const site = join(lab.directory, 'site')
  let tree: string
  const dataPath = async () =>
    (await lab.hosts.host(1).docker.ok('volume inspect -f {{.Mountpoint}} shop_data')).trim()

  before(async () => {
    await lab.boot([{ engine: 'docker' }])
    await lab.cluster.init(1, ['--autolock'])
    await lab.hosts.host(1).docker.ok('volume create shop_data')
    await fillData(await dataPath(), 1)
    tree = await describeData(await dataPath())
    mkdirSync(site)
    const labels = `-l com.docker.stack.namespace=shop -l skep.backup=@yearly -l skep.backup.mode=stop -l skep.backup.paths=all -l 'skep.backup.before=echo dumped >/site/dump'`
    const mounts = `--mount src=shop_data,dst=/data --mount type=bind,src=${site},dst=/site`
    await lab.run(
      `docker service create -d --no-resolve-image --name shop_db --stop-signal KILL ${labels} ${mounts} busybox sleep 9999`,
    )
  })
  after(() => lab.stop())

  test('a wrong key changes nothing, and plain restic restores what Skep has saved', async () => {
    await lab.follow('skep backup target')
    const target = `skep backup target ${lab.bucket.url} --credentials aws.ini`
    assert.match(
      await lab.run(`${target} --key-file other.key`, 1),
      /the key does not open s3:\S+: use the key file that created it. .*'skep keys rotate' needs the URL/,
    )
    assert.equal(existsSync(join(lab.directory, 'other.key')), false)

    const { id } = await lab.task('shop_db')
    await eventually('the record', () => lab.state('shop_db.1'))
    assert.match(await lab.follow('skep backup now'), /^shop_db.1 .*\d s +ok\n\(swarm\) .* ok$/m)
    assert.notEqual((await lab.task('shop_db')).id, id)
    await lab.follow('restic restore', 'docs/reference/backups.md')
    assert.equal(await describeData(join(lab.directory, 'restored/volumes/shop_data')), tree)
    assert.equal(readFileSync(join(lab.directory, 'restored/paths', site, 'dump'), 'utf8'), 'dumped\n')
  })

  test('bucket and key bring back the swarm, a lost volume and a replaced directory', async () => {
    await lab.run('docker swarm leave --force && docker volume rm shop_data')
    rmSync(site, { recursive: true })
    mkdirSync(site)
    writeFileSync(join(site, 'other'), '')
    await lab.follow('skep swarm restore --from')
    assert.match(await lab.run('skep backup now', 1), /only reads its backups/)
    assert.match(await lab.run('skep backup take-over', 1), /cannot take over before it has/)
    const output = await lab.run('skep volume restore --lost && skep backup take-over')
    assert.equal(await describeData(await dataPath()), tree)
    assert.equal(await lab.inTask('shop_db', 'ls /site'), 'dump')
    const [, kept = ''] = /had before are in path (\S+)\.$/m.exec(output) ?? []
    assert.ok(existsSync(join(kept, 'other')), output)
  })

  test("a task cannot lead restic to the bucket's credentials", () => attackWithLink(lab, 1))

  test('a planted snapshot is refused, and the page shows how to remove it', async () => {
    const tags = `$(seq -f '--tag %0100000.0f' 10)`
    await lab.restic(
      'stacks/shop',
      `backup --host skep --tag replica=shop_db.1 ${tags} --stdin --stdin-filename /volumes/shop_data <aws.ini`,
    )
    const refusal =
      /stacks\/shop has a snapshot that is too large or malformed: see "If a repository is refused"/
    assert.match(await lab.run('skep backup ls shop_data', 1), refusal)
    assert.match(await lab.run('skep volume restore shop_data', 1), refusal)
    assert.match(await lab.run('skep backup ls thief1'), /services\/thief1/)

    const [{ text }] = commandsOf('docs/reference/backups.md', 'restic list snapshots')
    const id = (await lab.restic('stacks/shop', `version; ${text}`)).trim().split(/\s/).at(-1)
    await lab.restic('stacks/shop', `forget ${id}`)
    assert.match(await lab.run('skep backup ls shop_data'), /stacks\/shop/)
  })

  test('after a rotation, the old key opens no new backup, and the new key restores all', async (t) => {
    const { url } = lab.bucket
    const target = (place: string, key: string) =>
      `skep backup target ${place} --credentials aws.ini --key-file ${key}`
    assert.match(await lab.run('skep keys rotate -y', 1), /name a file for it with --backup-key-file/)
    assert.match(
      await lab.run('skep keys rotate -y --backup-key-file backup.key', 1),
      /a key that they have never had/,
    )
    const body = { step: 'root', backupKey: newKey() }
    await lab.cluster.node(1).skepd.request('POST', '/skep/v1/keys/rotate', { body })
    assert.match(await lab.run(target(url, 'backup.key'), 1), /would reveal the swarm's new keys/)
    const output = await lab.run('skep keys rotate -y --backup-key-file new.key')
    t.diagnostic(output)
    const [, directory = ''] = /new URL \S+\/(key-\w+)\./.exec(output) ?? assert.fail(output)
    assert.match(await lab.run(target(url, 'backup.key'), 1), /has replaced this key/)
    assert.match(await lab.run(target(`${url}/${directory}`, 'backup.key'), 1), /the key does not open/)
    await lab.run(target(`${url}/${directory}`, 'new.key'))

    await lab.run('docker swarm leave --force && docker volume rm shop_data')
    await lab.run(
      `skep swarm restore --from ${url}/${directory} --credentials aws.ini --key-file new.key --advertise-addr 10.201.0.1`,
    )
    await lab.run('skep volume restore --lost && skep backup take-over')
    assert.equal(await describeData(await dataPath()), tree)
    await lab.run('skep backup now')
    // With each key, there is one backup by hand. None follows a restore, because it would overwrite the dump.
    const listed = await lab.run('skep backup ls shop_data')
    assert.equal(listed.match(/stacks\/shop/g)?.length, 2, listed)
  })

  // This comes last, because the swarm retries the failed backup at a time that other tests cannot know.
  test('neither a backup nor a restore stops a task that could not start again', async () => {
    const { host, id } = await lab.task('shop_db')
    const flags = '--network none --stop-signal KILL'
    await host.docker.ok(`run -d --name box ${flags} -v ${site}:/site busybox sleep 9999`)
    assert.match(await lab.run('skep backup now', 1), /is being written by container box/)
    assert.match(await lab.run('skep volume restore shop_data', 1), /shop_db.1 cannot run on node-1: .*box/)
    await host.docker.ok('rm -f box')

    await host.docker.ok('tag busybox aside')
    await host.docker.ok('rmi busybox')
    assert.match(await lab.run('skep backup now', 1), /could not start again after a stop: .*No such image/)
    assert.match(await lab.run('skep volume restore shop_data', 1), /cannot run on node-1: .*No such image/)
    await host.docker.ok('tag aside busybox')
    assert.equal((await lab.task('shop_db')).id, id)
  })
})
