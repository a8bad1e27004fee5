import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { needs } from '../lib/needs.js'
import { apiFields, assertSameFields } from './api-objects.js'
import { MigrationLab, password, type MigrationLabOptions } from './lab.js'
import { assertStandalone, runStandalone } from './standalone.js'

const graceSeconds = 20
/** Longer than the 10 s that dockerd gives a container when it stops. */
const shutdownSeconds = 13
const newAddress = '10.201.0.22'

/** Services that were updated from `V=1` to `V=2`, with the flags that make their way back differ. */
const updated = {
  single: '--mount source=single,target=/data',
  twins: '--mount source=twins,target=/data --replicas 2 --constraint node.role==worker',
  spread: "--mount 'source=spread-{{.Task.Slot}},target=/data' --replicas 2",
  eager: '--mount source=eager,target=/data --update-order start-first --restart-condition on-failure',
}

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

    /** The lines that the `updated` services have written at their starts, as `HOST VOLUME VERSION`. */
    const versions = async () =>
      (
        await lab.onAll(`cd /var/lib/docker/volumes; for file in */_data/versions; do
        [ ! -e $file ] || sed "s,^,$(cat /etc/hostname) \${file%%/*} ," $file
      done`)
      )
        .join('')
        .trim()
        .split('\n')

    before(async () => {
      lab = await MigrationLab.create(options)
      bridges = await gatewayBridges()
      token = (await lab.run('docker swarm join-token -q worker')).trim()
      if (options.autolock === true) key = (await lab.run('docker swarm unlock-key -q')).trim()
      await lab.run(`docker service create --quiet --name slow --no-resolve-image --stop-grace-period ${graceSeconds}s \\
  --constraint node.role==worker --mount source=slow,target=/data \\
  busybox sh -c 'trap "sleep ${shutdownSeconds}; echo ended >>/data/ends; exit" TERM; sleep 1000000 & wait'`)
      await lab.run('docker run -d --name plain --stop-signal KILL busybox sleep 1000000')
      await lab.run(`docker run -d --name by-id --restart always --stop-signal KILL \\
  --network $(docker network inspect -f '{{.Id}}' shop_front) busybox sleep 1000000`)
      await runStandalone(worker(), 'old')
      const create = 'docker service create --quiet --no-resolve-image --stop-signal KILL --update-monitor 1s'
      const createAndUpdate = ([name, flags]: [string, string]) =>
        lab.run(`${create} --name ${name} --env V=1 ${flags} busybox sh -c 'echo $V >>/data/versions; exec sleep 1000000'
docker service update --quiet --no-resolve-image --env-add V=2 ${name}`)
      await Promise.all(Object.entries(updated).map(createAndUpdate))
      await lab.onAll('mkdir /srv/idle')
      await lab.host(2).run('echo kept >/srv/idle/file')
      await lab.run(
        `${create} --detach --name idle --replicas 0 --mount type=bind,source=/srv/idle,target=/data busybox sleep 1000000`,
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
        /Host host-\d does not respond: .*ECONNREFUSED.*\n +Install Skep there/,
      )
      await lab.install([worker()])
      assert.deepEqual(await state(), before)
    })

    test('--check lists what moves and what does not, and changes nothing', async () => {
      const before = await lab.run('docker node inspect $(docker node ls -q); ls /var/lib/skep')
      const report = await lab.migrate('--check')
      assert.match(report, /12 services, 1 stack/)
      assert.doesNotMatch(report, /could not be examined|get no answer/)
      assert.match(report, /shop_writer: Anonymous volumes are kept/)
      assert.match(report, /shop_db, shop_shard, .*a task waits for it \(skep.sticky=require\)/)
      assert.match(report, /idle runs no task, and its path \/srv\/idle is on host-2\./)
      assert.match(
        report,
        /will not return:\n {2}- by-id on host-1: it names a swarm network by its ID.*\n\nNo obst/,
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

    test('standalone containers return as the report said, with their networks', async () => {
      await assertStandalone(worker(), 'old')
      assert.equal(
        await lab.run("docker inspect -f '{{.State.Status}}' by-id; docker rm by-id"),
        'exited\nby-id\n',
      )
      await runStandalone(lab.host(2), 'new')
    })

    test('a service that was scaled to zero starts on its files', async () => {
      await lab.run('docker service scale idle=1')
      assert.equal((await lab.inTasks('idle', 'cat /data/file')).join(''), 'kept\n')
      await lab.run('docker service scale idle=0')
    })

    test('no file of Skep shows a secret or an unprotected key', async () => {
      const keys = options.autolock === true ? `-e 'BEGIN PRIVATE KEY' -e SWMKEY` : ''
      // `-xdev` leaves out the tmpfs with the tasks' secrets.
      const search = `find /var/lib/skep /var/log -xdev -type f -exec \\
  grep -lF -e ${password} -e ${btoa(password).slice(0, -4)} -e 'EC PRIVATE KEY' ${keys} {} + || true`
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
      assert.match(report, /was removed\n {2}- the previous spec of shop_shard, .*\n\nNo obst/)
      const started = await versions()
      assert.match(await lab.migrate('--undo --yes'), /Docker runs the swarm/)
      const old = (lines: readonly string[]) => lines.filter((line) => line.endsWith(' 1'))
      assert.deepEqual(old(await versions()), old(started), 'a task started with a previous spec')
      assert.deepEqual(new Set(await versions()), new Set(started), 'a task started on another host')
      assert.deepEqual(await gatewayBridges(), bridges)
      await lab.assertIntact('Docker')
      await lab.run('docker service rm slow')
      assert.match(await lab.run('docker ps'), / plain\n/)
      const left =
        'ls /var/lib/docker /var/lib/skep; docker ps -a; docker network ls; nft list tables; ip -br link'
      for (const text of await lab.onAll(left)) assert.doesNotMatch(text, /before-skep|migration|skep\s|skg/)
    })

    test('after --undo, standalone containers have their networks', async () => {
      await assertStandalone(worker(), 'old')
      await assertStandalone(lab.host(2), 'new')
    })

    test('after --undo, a rollback leads to the version before the last update', async () => {
      const names = Object.keys(updated).join(' ')
      const format =
        '{{.Spec.TaskTemplate.ContainerSpec.Env}} {{.PreviousSpec.TaskTemplate.ContainerSpec.Env}}'
      assert.equal(await lab.run(`docker service inspect -f '${format}' ${names}`), '[V=2] [V=1]\n'.repeat(4))
      assert.equal(await lab.run("docker config ls --format '{{.Name}}'"), 'shop_page\n')
      await lab.run('docker service rollback --quiet single')
      assert.equal((await lab.inTasks('single', 'tail -n 2 /data/versions')).join(''), '2\n1\n')
      const state = () => lab.run("docker service inspect -f '{{.UpdateStatus.State}}' single")
      await eventually('the end of the rollback', async () => (await state()) === 'rollback_completed\n')
    })

    test('a second switch works', async () => {
      await eventually(
        'the task of slow to end',
        async () => !(await worker().run('docker ps -a')).includes('slow'),
      )
      const before = await objects()
      await lab.migrate('--yes')
      await lab.assertIntact('Skep')
      assertSameFields(await objects(), before)
      await assertStandalone(lab.host(2), 'new')
    })

    test('a manager survives a new address, which rules out --undo', async () => {
      await lab.host(2).run(`ip addr flush dev eth0; ip addr add ${newAddress}/24 dev eth0
ip route replace default via 10.201.0.254; systemctl restart skepd`)
      if (key !== '') await lab.host(2).run(`echo ${key} | docker swarm unlock`)
      const format = '{{.Status.State}} {{.ManagerStatus.Reachability}} {{.ManagerStatus.Addr}}'
      await eventually(
        'the new address',
        async () =>
          (await lab.run(`docker node inspect -f '${format}' host-2`)) ===
          `ready reachable ${newAddress}:2377\n`,
      )
      await assert.rejects(lab.migrate('--undo --check'), /Manager host-2 has a new address/)
    })

    test('--finish deletes the saved state', async () => {
      const running = await containers()
      assert.match(await lab.migrate('--finish --yes'), /The migration is finished/)
      for (const text of await lab.onAll('ls /var/lib/docker /var/lib/skep; docker ps -a'))
        assert.doesNotMatch(text, /before-skep|migration/)
      assert.deepEqual(await containers(), running)
      await assert.rejects(lab.migrate('--undo --yes'), /not part of a migration/)
    })

    test("Skep's swarm works with Docker's tokens and root key", async () => {
      await worker().run(`docker swarm leave; docker swarm join --token ${token} ${newAddress}`)
      await lab.run(
        'docker node rm $(docker node ls --format "{{.ID}} {{.Status}}" | grep Down | cut -d " " -f 1)',
      )
      await lab.run('docker swarm ca --rotate --quiet')
    })
  })
}
