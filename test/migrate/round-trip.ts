import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { apiFields, assertSameFields } from './api-objects.js'
import { MigrationLab, password, type MigrationLabOptions } from './lab.js'

const graceSeconds = 20
/** Longer than the 10 s that dockerd gives a container when it stops. */
const shutdownSeconds = 13

/** Takes a swarm to Skep, back to Docker, and to Skep again. */
export function roundTrip(options: MigrationLabOptions): void {
  const title = `a swarm of Docker ${options.docker}${options.autolock === true ? ' with autolock' : ''}`
  suite(title, { skip: needs('debian', 'packages', 'current-docker', 'apt', 'conda') }, () => {
    let lab: MigrationLab
    let token = ''
    let key = ''
    let bridges: readonly string[] = []
    const gatewayBridges = () =>
      lab.onAll("docker network inspect docker_gwbridge --format '{{.IPAM.Config}} {{.Options}}'")
    const objects = () => apiFields(lab.host(1), options.docker === '20.10' ? '1.41' : '1.51')
    const containers = () => lab.onAll("docker ps --format '{{.ID}} {{.Names}}' | sort")
    const worker = () => lab.host(lab.hosts.length)
    const starts = async () =>
      (await lab.inTasks('shop_shard', 'cat /data/starts')).join('').split('\n').length - 1

    before(async () => {
      lab = await MigrationLab.create(options)
      bridges = await gatewayBridges()
      token = (await lab.run('docker swarm join-token -q worker')).trim()
      if (options.autolock === true) key = (await lab.run('docker swarm unlock-key -q')).trim()
      await lab.run(`docker service create --quiet --name slow --no-resolve-image --stop-grace-period ${graceSeconds}s \\
  --constraint node.role==worker --mount source=slow,target=/data \\
  busybox sh -c 'trap "sleep ${shutdownSeconds}; echo ended >>/data/ends; exit" TERM; sleep 1000000 & wait'`)
      await lab.run('docker run -d --name plain --stop-signal KILL busybox sleep 1000000')
      await lab.run(
        'docker run -d --name attached --network shop_front --stop-signal KILL busybox sleep 1000000',
      )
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
        /Host host-\d does not respond: .*refused\n +Install Skep there/,
      )
      await lab.install([worker()])
      assert.deepEqual(await state(), before)
    })

    test('--check lists what moves and what does not, and changes nothing', async () => {
      const before = await lab.run('docker node inspect $(docker node ls -q); ls /var/lib/skep')
      const report = await lab.migrate('--check')
      assert.match(report, /7 services, 1 stack/)
      assert.match(report, /shop_writer: Anonymous volumes are kept/)
      assert.match(
        report,
        /will not return:\n {2}- attached on host-1: it is in the swarm's network shop_front.*\n\nNo obst/,
      )
      await assert.rejects(lab.migrate(''), /no terminal to ask on: add --yes/)
      await assert.rejects(lab.migrate('--yes', lab.hosts.length), /not a swarm manager/)
      assert.equal(await lab.run('docker node inspect $(docker node ls -q); ls /var/lib/skep'), before)
    })

    test(
      'a wrong unlock key stops nothing',
      { skip: options.autolock !== true && 'only with autolock' },
      async () => {
        await lab.run(`echo SWMKEY-1-${'A'.repeat(43)} >/root/wrong`)
        await assert.rejects(lab.migrate('--yes --key-file /root/wrong'), /wrong unlock key/)
      },
    )

    test('the switch keeps all objects and all data, and restarts each task once', async () => {
      const [before, started] = [await objects(), await starts()]
      assert.match(await lab.migrate('--yes'), /Skep runs the swarm/)
      await lab.assertIntact('Skep')
      assertSameFields(await objects(), before)
      assert.equal(await starts(), started + 2)
      assert.equal(await worker().run('cat /var/lib/docker/volumes/slow/_data/ends'), 'ended\n')
      assert.match(await lab.run('docker ps'), / plain\n/)
      assert.match(await lab.migrate(''), /Skep runs the swarm/)
    })

    test('no file of Skep shows a secret or an unprotected key', async () => {
      const keys = options.autolock === true ? `-e 'BEGIN PRIVATE KEY' -e SWMKEY` : ''
      const search = `grep -rlF -e ${password} -e ${btoa(password).slice(0, -4)} -e 'EC PRIVATE KEY' ${keys} \\
  -D skip --exclude-dir=files /var/lib/skep /var/log || true`
      for (const host of lab.hosts.slice(0, options.managers)) assert.equal(await host.run(search), '')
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
      assert.match(await lab.migrate('--undo --check'), /slow gets a constraint for host-1\n/)
      await lab.run(`skep volume move --replace --from host-1 slow host-${lab.hosts.length}`)
    })

    test('--undo lists the lost changes, and returns to Docker with all data', async () => {
      await lab.run('echo new | docker secret create added -')
      const report = await lab.migrate('--undo --check')
      assert.match(report, /Will be lost:\n {2}- secret added was added\n {2}- service slow was removed\n/)
      assert.match(await lab.migrate('--undo --yes'), /Docker runs the swarm/)
      assert.deepEqual(await gatewayBridges(), bridges)
      await lab.assertIntact('Docker')
      await lab.run('docker service rm slow')
      assert.match(await lab.run('docker ps'), / plain\n/)
      const left =
        'ls /var/lib/docker /var/lib/skep; docker ps -a; docker network ls; nft list tables; ip -br link'
      for (const text of await lab.onAll(left)) assert.doesNotMatch(text, /before-skep|migration|skep\s|skg/)
    })

    test('a second switch works, and --finish deletes the saved state', async () => {
      await eventually(
        'the task of slow to end',
        async () => !(await worker().run('docker ps -a')).includes('slow'),
      )
      const before = await objects()
      await lab.migrate('--yes')
      await lab.assertIntact('Skep')
      assertSameFields(await objects(), before)
      const running = await containers()
      assert.match(await lab.migrate('--finish --yes'), /The migration is finished/)
      for (const text of await lab.onAll('ls /var/lib/docker /var/lib/skep; docker ps -a'))
        assert.doesNotMatch(text, /before-skep|migration/)
      assert.deepEqual(await containers(), running)
      await assert.rejects(lab.migrate('--undo --yes'), /not part of a migration/)
    })

    test("Skep's swarm works with Docker's tokens, unlock key and root key", async () => {
      await lab.host(2).run('systemctl restart skepd')
      if (key !== '') await lab.host(2).run(`echo ${key} | docker swarm unlock`)
      await worker().run(`docker swarm leave; docker swarm join --token ${token} 10.201.0.2`)
      await lab.run(
        'docker node rm $(docker node ls --format "{{.ID}} {{.Status}}" | grep Down | cut -d " " -f 1)',
      )
      await lab.run('docker swarm ca --rotate --quiet')
    })
  })
}
