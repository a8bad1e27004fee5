// `apps/compose-tools` has real containers and tools.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'

test("Docker's CLI uses the names and labels of Compose", { skip: needs('cli') }, async (t) => {
  const cluster = await TestCluster.swarm(2)
  t.after(() => cluster.stop())
  const [manager, worker] = [cluster.node(1), cluster.node(2)]
  const { docker } = worker
  const COMPOSE_FILE = join(manager.skepd.dir, 'compose.yaml')
  const run = (line: string) => skep(manager, line.split(' '), { COMPOSE_FILE })
  async function deploy(name: string) {
    const onWorker = {
      update_config: { monitor: '100ms' },
      placement: { constraints: ['node.role==worker'] },
    }
    const services = {
      db: {
        image: 'db',
        container_name: name,
        volumes: ['/data'],
        expose: [5432, '53-54/udp'],
        ports: ['81:80'],
        deploy: onWorker,
      },
      'web.app': { image: 'web', volumes_from: ['db:ro'], deploy: { ...onWorker, replicas: 2 } },
    }
    writeFileSync(COMPOSE_FILE, JSON.stringify({ name: 'shop', services }))
    const { code, stdout, stderr } = await run('deploy')
    assert.equal(code, 0, stdout + stderr)
  }
  const findId = async (name: string) => (await docker.ok(`container inspect -f {{.Id}} ${name}`)).trim()
  await deploy('store')
  const id = await findId('store')

  await t.test('in lists, filters and inspections, also from a manager', async () => {
    assert.equal(await docker.ok('ps -f name=^store$ --format {{.Names}}'), 'store\n')
    assert.equal(await docker.ok('inspect -f {{.Name}} store'), '/store\n')
    assert.equal(await manager.docker.ok('inspect -f {{.Id}} store'), `${id}\n`)
    const filters = '-f label=com.docker.compose.project=shop -f label=com.docker.compose.service=web.app'
    const names = await docker.ok(`ps --no-trunc ${filters} --format {{.Names}}`)
    for (const slot of [1, 2])
      assert.match(names, RegExp(`^shop_web-app.${slot}.\\w+,shop-web.app-${slot}$`, 'm'))
    assert.equal(await docker.ok('inspect -f {{.HostConfig.VolumesFrom}} shop-web.app-2'), `[${id}:ro]\n`)
  })

  await t.test('the API shows and filters by the service label, which the engine lacks', async () => {
    const label = 'com.docker.compose.service'
    for (const node of [worker, manager])
      assert.match(await node.docker.ok('inspect -f {{.Config.Labels}} store'), /compose\.service:db /)
    assert.equal(await docker.ok(`ps -n 1 -f label=${label}=db --format {{.Names}}`), 'store\n')
    assert.equal(await docker.ok(`ps -q -f label=${label}=db -f is-task=false`), '')
    const until = Math.ceil(Date.now() / 1000)
    const events = await docker.ok(`events --since 1 --until ${until} -f label=${label}=db -f event=start`)
    assert.match(events, /^.* container start .*com\.docker\.compose\.service=db,.*\n$/)
  })

  await t.test('proxies find the ports of `expose` and `ports`', async () => {
    const [{ Config, NetworkSettings }] = JSON.parse(await docker.ok('inspect store')) as [
      { Config: { ExposedPorts: object }; NetworkSettings: { Ports: object } },
    ]
    const ports = ['53/udp', '54/udp', '5432/tcp', '80/tcp']
    assert.deepEqual(Object.keys(Config.ExposedPorts).sort(), ports)
    assert.deepEqual(Object.keys(NetworkSettings.Ports).sort(), ports)
    assert.match(await docker.ok('ps -f name=^store$ --format {{.Ports}}'), /5432\/tcp/)
  })

  await t.test('Compose cannot create a second copy on any node', async () => {
    assert.match(await docker.fails('create --name store db'), /already in use by service shop_db/)
    const ofCompose = 'create --name store -l com.docker.compose.project=shop db'
    assert.match(await manager.docker.fails(ofCompose), /already in use by service shop_db/)
    const ofCompose1 = 'create --name shop_web.app_2 -l com.docker.compose.project=shop web'
    assert.match(await manager.docker.fails(ofCompose1), /already in use by service shop_web-app/)
    const labels = ['project=shop', 'service=db', 'oneoff=False'].map(
      (label) => `-l com.docker.compose.${label}`,
    )
    await docker.ok(`create --name leftover ${labels.join(' ')} db`)
    assert.match(await docker.fails('start leftover'), /would be a second copy of service shop_db/)
  })

  await t.test('a stopped container is reported, and is the only one after its start', async () => {
    await docker.ok('stop store')
    await eventually('the stop in the status', async () =>
      /stopped through the API[^]*skep start --detach shop_db/.test((await run('status')).stdout),
    )
    assert.equal(await manager.docker.ok('service ls -f name=shop_db --format {{.Replicas}}'), '0/1\n')
    await docker.ok('start store')
    await eventually('a green status', async () => (await run('status')).code === 0)
    assert.equal(await docker.ok('ps -aq --no-trunc -f name=shop_db'), `${id}\n`)
  })

  await t.test('a changed name reaches the running container', async () => {
    await deploy('depot')
    assert.equal(await eventually('the new name', () => findId('depot')), id)
    assert.match(await docker.fails('logs store'), /No such container/)
  })

  await t.test('skep start replaces a stopped container, and events follow the name', async () => {
    await docker.ok('stop depot')
    await eventually('the stop in the status', async () => (await run('status')).code === 1)
    assert.equal((await run('start db')).code, 0)
    const successor = await findId('depot')
    assert.notEqual(successor, id)
    const filters = '-f container=depot -f event=start'
    const format = '{{.Actor.ID}}:{{.Actor.Attributes.name}}'
    const events = await docker.ok(
      `events --since 1 --until ${Math.ceil(Date.now() / 1000)} ${filters} --format ${format}`,
    )
    assert.deepEqual(events.trim().split('\n'), [`${id}:depot`, `${id}:depot`, `${successor}:depot`])
  })
})
