// docs/volumes.md on three real hosts, with the default heartbeats.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { BackupLab } from '../../lib/labs/backup-lab.js'
import { eventually } from '../../lib/eventually.js'
import type { Host } from '../../lib/hosts/host.js'
import { Laptop } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'

const sleeper = 'image: busybox, command: [sleep, "1000000"], stop_signal: SIGKILL'
const quick = 'update_config: { monitor: 100ms }'
const flags = '-q --no-resolve-image --update-monitor 1ms --stop-signal KILL'

const skip = needs('cli', 'nftables', 'apt', 'conda')
test('data waits for its host, and scratch does not', { skip }, async (t) => {
  const lab = new BackupLab()
  t.after(() => lab.stop())
  /** Each host gets a `/srv` of its own. */
  const boot = async () => {
    await lab.boot([{ engine: 'docker' }, { engine: 'docker' }, { engine: 'docker' }])
    for (const host of lab.hosts.all) {
      await host.exec(
        'sh',
        '-ec',
        `mkdir ${host.dir}/srv; mount --bind ${host.dir}/srv /srv; cd /srv; mkdir logs 1 2`,
      )
      // The engine has mounts of its own, from the time of its start.
      await host.restartEngine()
      const id = (await host.docker.ok('create busybox true')).trim()
      await host.docker.ok(`commit --change VOLUME\t/tmp/cache ${id} with-volume`)
      await host.docker.ok(`rm ${id}`)
    }
    await lab.hosts.outside.exec('mount', '-t', 'tmpfs', 'tmpfs', '/srv')
  }
  const joinOthers = async () => {
    for (const number of [2, 3]) await lab.cluster.join(number, 'manager')
  }
  const create = (name: string, more: string) =>
    lab.run(`docker service create ${flags} --name ${name} ${more} busybox sleep 1000000`)
  const deploy = async (tool: string, name: string, lines: readonly string[]) => {
    const project = new Laptop(lab.hosts.outside, `/srv/${name}`)
    project.write(
      'compose.yaml',
      `services:\n${lines.map((line) => `  ${line}\n`).join('')}volumes: { rows: {}, cache: {} }`,
    )
    return project.ok(`${tool} deploy -c compose.yaml ${name}`)
  }
  const removeVolume = ({ number }: Host, name: string) =>
    eventually(
      'docker volume rm',
      async () => (await lab.cluster.node(number).docker.run(['volume', 'rm', name])).code === 0,
    )
  const isGreen = () =>
    eventually('a green status', async () => (await lab.laptop.run('skep status')).code === 0)
  await boot()
  await lab.cluster.init()
  await joinOthers()

  await t.test('service rm, volume rm, and the same service again', async () => {
    await create('db', '--mount src=db,dst=/d')
    await lab.inTask('db', 'touch /d/old')
    const { host } = await lab.task('db')
    await lab.run('docker service rm db')
    await removeVolume(host, 'db')
    await create('db', '--mount src=db,dst=/d')
    assert.equal(await lab.inTask('db', 'ls /d'), '')
  })

  await t.test(
    'scale to 0, forget, volume rm, a backup in a new volume on another node, and scale to 1',
    async () => {
      const { host } = await lab.task('db')
      const other = lab.hosts.host((host.number % 3) + 1)
      await lab.run('docker service scale -d db=0 && skep volume forget db')
      await removeVolume(host, 'db')
      await other.docker.ok('run --rm -v db:/d busybox touch /d/unpacked')
      await lab.run('docker service update -q --replicas 1 db')
      assert.equal(await lab.inTask('db', 'ls /d'), 'unpacked')
    },
  )

  await t.test('a volume that was removed behind the back of skepd holds its task', async () => {
    const { host } = await lab.task('db')
    await lab.run('docker service scale -d db=0')
    await eventually('the removal', async () => (await host.docker.run(['volume', 'rm', 'db'])).code === 0)
    await lab.run('docker service scale -d db=1')
    await eventually('the task to wait', async () =>
      (await lab.laptop.run('skep status')).stdout.includes('no longer exists'),
    )
    await lab.cluster.node(host.number).docker.ok('volume rm -f db')
    await isGreen()
  })

  await t.test('a node that is cut off keeps the data of a service without replicas', async () => {
    const { host } = await lab.task('db')
    await lab.run('docker service scale -d db=0')
    await eventually('the end of db', async () => (await host.docker.ok('ps -aq -f name=db[.]1')) === '')
    host.cut('both')
    assert.match(await lab.cluster.node(host.number).docker.fails('volume rm db'), /no manager responds/)
    host.heal()
    await isGreen()
    await lab.run('docker service update -q --replicas 1 db && docker service rm db')
  })

  await t.test('a shared log directory, a new release directory and a dropped scratch mount', async () => {
    for (const { docker } of lab.hosts.all)
      await docker.ok('run -d --name shipper -v /srv/logs:/l busybox sleep 1000000')
    const mounts = '--mount type=bind,src=/srv/logs,dst=/logs --mount type=bind,src=/srv/1,dst=/app'
    await create('web', `${mounts} --mount src=tmp,dst=/cache -l skep.scratch=/cache`)
    await lab.inTask('web', 'touch /logs/a /app/a /cache/a')
    await lab.run('docker service update -q --mount-add type=bind,src=/srv/2,dst=/app web')
    assert.equal(await lab.inTask('web', 'ls /cache'), 'a')
    await lab.run('docker service update -q --mount-rm /cache --label-rm skep.scratch web')
    await lab.run('skep status && docker service rm web')
  })

  await t.test('when a host dies, every service without data is back within 30 s', async () => {
    for (const node of ['node-2', 'node-3']) await lab.run(`docker node update --availability pause ${node}`)
    const common = [
      `plain: { ${sleeper}, deploy: { ${quick} } }`,
      `cache: { ${sleeper}, volumes: ["cache:/c"], deploy: { ${quick}, labels: [skep.scratch=/c] } }`,
      `pool: { ${sleeper.replace('busybox', 'with-volume')}, deploy: { ${quick}, replicas: 2 } }`,
      `db: { ${sleeper}, volumes: ["rows:/d"], deploy: { ${quick} } }`,
    ]
    const plan = await deploy('skep', 'a', common)
    assert.match(plan, /a_db: the data in \/d ties it to one node$/m)
    await deploy('docker stack', 'b', [...common, `logs: { ${sleeper}, volumes: ["/srv/logs:/l"] }`])
    await isGreen()
    for (const node of ['node-2', 'node-3']) await lab.run(`docker node update --availability active ${node}`)
    const [dead, ...survivors] = lab.hosts.all
    const running = async () => {
      const lists = survivors.map(({ docker }) =>
        docker.ok('ps --format {{.Names}} -f label=com.docker.swarm.task'),
      )
      return ((await Promise.all(lists)).join('').match(/^\w+/gm) ?? []).toSorted().join(' ')
    }
    dead?.unplug()
    const startMs = performance.now()
    const wanted = 'a_cache a_plain a_pool a_pool b_cache b_logs b_plain b_pool b_pool'
    await eventually('the services without data', async () => (assert.equal(await running(), wanted), true))
    const seconds = (performance.now() - startMs) / 1000
    t.diagnostic(`all were back after ${seconds.toFixed(1)} s`)
    assert.ok(seconds < 30)
    const elsewhere = 'export DOCKER_HOST=tcp://10.201.0.2:2375'
    assert.match(await lab.run(`${elsewhere}; skep status`, 1), /^ {2}- service b_db is pending/m)
    await lab.run(
      `${elsewhere}; docker service create ${flags} --name new --mount src=new,dst=/d busybox sleep 1000`,
    )
    dead?.plug()
    await isGreen()
    await lab.run('docker stack rm a b && docker service rm new')
    await isGreen()
    assert.doesNotMatch(await lab.run('skep status'), /a_rows/)
    assert.match(await lab.run('skep volume ls'), /^a_rows +node-1 .*kept for the removed a_/m)
  })

  await t.test(
    'a rebuild restores a directory that the first deployment created, and data that was pinned',
    async () => {
      await lab.follow('skep backup target')
      const saved = `deploy: { ${quick}, labels: { skep.backup: "@daily", skep.backup.mode: live } }`
      const project = new Laptop(lab.hosts.outside, '/srv/shop')
      project.manager = '10.201.0.3'
      project.write(
        'compose.yaml',
        `services:
  app: { ${sleeper}, volumes: ["./uploads:/d"], ${saved} }
  writer: { ${sleeper}, volumes: ["./site:/d"], ${saved} }
  reader: { ${sleeper}, volumes: ["./site/public:/d:ro"], deploy: { ${quick} } }
  hosted: { ${sleeper}, network_mode: host, volumes: ["rows:/d"], ${saved} }
volumes: { rows: {} }`,
      )
      await project.ok('skep deploy -c compose.yaml shop')
      assert.doesNotMatch(await lab.run('docker service inspect $(docker service ls -q)'), /node\.id==/)
      assert.equal((await lab.task('shop_hosted')).host.number, 3)
      for (const name of ['app', 'hosted']) await lab.inTask(`shop_${name}`, 'touch /d/kept')
      await lab.inTask('shop_writer', 'mkdir -p /d/public; touch /d/public/kept')
      await lab.run('skep backup now')
      await lab.destroy()
      await boot()
      await lab.follow('skep swarm restore --from')
      await lab.follow('docker node rm --force')
      await joinOthers()
      assert.match(await lab.run('skep status', 1), /shop_app.1 has \/srv\/shop\/uploads again/)
      await lab.follow('skep volume restore --lost')
      await isGreen()
      for (const name of ['app', 'reader', 'hosted'])
        assert.equal(await lab.inTask(`shop_${name}`, 'ls /d'), 'kept')
    },
  )
})
