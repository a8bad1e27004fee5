// Takes a swarm to Skep, and back to Docker.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { needs } from '../../lib/needs.js'
import { MigrationLab, migrationNeeds } from '../../lib/labs/migration-lab.js'
import {
  addHardCases,
  assertNoSecretsOnDisk,
  assertRollback,
  assertSlowShutdown,
  assertStandaloneReturn,
  assertSwitch,
  assertUndo,
  gatewayBridges,
} from './round-trip.js'

suite('a swarm of Docker 28.5 with autolock', { skip: needs(...migrationNeeds) }, () => {
  let lab: MigrationLab
  let bridges: readonly string[] = []
  const containers = () => lab.onAll("docker ps --format '{{.ID}} {{.Names}}' | sort")

  before(async () => {
    lab = await MigrationLab.create({ docker: '28.5', autolock: true, managers: 3, workers: 1 })
    bridges = await gatewayBridges(lab)
    await addHardCases(lab)
  })
  after(() => lab?.stop())

  test('the package installs, and skepd touches nothing', async () => {
    const state = () =>
      lab.onAll(
        'docker ps -aq; docker network ls -q; ip -br link; iptables -S; iptables -t nat -S; nft list tables',
      )
    const before = await state()
    await lab.install(lab.hosts.slice(0, -1))
    await assert.rejects(
      lab.migrate('--yes'),
      /Host host-\d does not respond: .*ECONNREFUSED.*\n +Install Skep there/,
    )
    await lab.install([lab.worker])
    assert.deepEqual(await state(), before)
  })

  test('--dry-run lists what moves and what does not, and changes nothing', async () => {
    const before = await lab.run('docker node inspect $(docker node ls -q); ls /var/lib/skep')
    const report = await lab.migrate('--dry-run')
    assert.match(report, /12 services, 1 stack/)
    assert.doesNotMatch(report, /could not be examined|get no answer/)
    assert.match(report, /shop_writer: Anonymous volumes are kept/)
    assert.match(report, /shop_db, shop_shard, .*a task waits for it/)
    assert.match(report, /idle runs no task, and its path \/srv\/idle is on host-2\./)
    assert.match(
      report,
      /will not return:\n {2}- by-id on host-1: it names a swarm network by its ID.*\n\nNo obst/,
    )
    await assert.rejects(lab.migrate(''), /no terminal to ask on: add --yes/)
    await assert.rejects(lab.migrate('--yes', lab.hosts.length), /not a swarm manager/)
    assert.equal(await lab.run('docker node inspect $(docker node ls -q); ls /var/lib/skep'), before)
  })

  test('a wrong unlock key stops nothing', async () => {
    await lab.run(`echo SWMKEY-1-${'A'.repeat(43)} >/root/wrong`)
    await assert.rejects(lab.migrate('--yes --key-file /root/wrong'), /wrong unlock key/)
  })

  test('the switch keeps all objects and all data, and restarts each task once', async () => {
    await assertSwitch(lab)
    await assertSlowShutdown(lab)
  })

  test('standalone containers return, with their networks', () => assertStandaloneReturn(lab))

  test('no file of Skep shows a secret or an unprotected key', () => assertNoSecretsOnDisk(lab))

  test('a service that was scaled to zero starts on its files', async () => {
    await lab.run('docker service scale idle=1')
    assert.equal((await lab.inTasks('idle', 'cat /data/file')).join(''), 'kept\n')
    await lab.run('docker service scale idle=0')
  })

  test('deploying the same stack restarts nothing', async () => {
    const before = await containers()
    await lab.deploy()
    await lab.run('docker service rm slow; docker service scale shop_writer=1')
    const others = (lists: readonly string[]) => lists.map((list) => list.replace(/.* slow\..*\n/, ''))
    assert.deepEqual(others(await containers()), others(before))
  })

  test('--undo follows a volume that has moved, also if its service does not run', async () => {
    await lab.run('skep volume move slow host-1')
    assert.match(await lab.migrate('--undo --dry-run'), /slow gets a constraint for host-1\n/)
    await lab.run(`skep volume move --replace --from host-1 slow host-${lab.hosts.length}`)
  })

  test('--undo lists the lost changes, and returns to Docker with all data', async () => {
    await lab.run('echo new | docker secret create added -')
    const report = await lab.migrate('--undo --dry-run')
    assert.match(report, /Will be lost:\n {2}- secret added was added\n {2}- service slow was removed\n/)
    assert.match(report, /was removed\n {2}- the previous spec of shop_shard, .*\n\nNo obst/)
    await assertUndo(lab, bridges)
  })

  test('after --undo, a rollback leads to the version before the last update', () => assertRollback(lab))
})
