// Scripts and tools that find a project's containers by Compose's names and labels, and Compose itself beside them.
import assert from 'node:assert/strict'
import { basename, join } from 'node:path'
import { test } from 'node:test'
import { socketClient } from '../../lib/clients/socket-client.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { condaProgram } from '../../lib/images/packages.js'
import { needs } from '../../lib/needs.js'

const composeFile = `
name: shop
services:
  db:
    image: postgres
    container_name: db
    restart: unless-stopped
    environment: { POSTGRES_HOST_AUTH_METHOD: trust }
    volumes: [./data:/var/lib/postgresql/data]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: 60 }
  web:
    image: busybox
    command: httpd -f -h /etc
    stop_signal: SIGKILL
    ports: ['8080:80']
    labels: [traefik.enable=true]
    volumes: [pages:/pages]
  proxy:
    image: traefik
    container_name: proxy
    command: [--providers.docker.exposedByDefault=false, --entrypoints.web.address=:80]
    ports: ['80:80']
    volumes: [/var/run/docker.sock:/var/run/docker.sock]
  companion:
    image: whoami
    entrypoint: [sleep, 1d]
    stop_signal: SIGKILL
    volumes_from: ['web:ro']
    volumes: [/var/run/docker.sock:/var/run/docker.sock]
volumes: { pages: }
`
const skip = needs('cli', 'engine', 'podman', 'nftables', 'apt', 'conda', 'compose-v1')

test('tools for Compose projects', { skip }, async (t) => {
  const cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker-20' }], {
    args: laptopFlags,
  })
  t.after(() => cluster.stop())
  const host = cluster.hosts.host(1)
  for (const image of ['postgres', 'traefik'] as const) await importAppImage(host.socketPath, image)
  const shell = new Laptop(host, join('/opt', basename(host.dir), 'shop'))
  shell.write('compose.yaml', composeFile)
  await shell.ok('skep deploy')
  const running = () => shell.ok('docker ps -q --no-trunc -f label=com.docker.compose.project=shop | sort')
  const query = (sql: string) => shell.ok(`docker exec db psql -h 127.0.0.1 -U postgres -Atc "${sql}"`)
  const get = (flags: string) => shell.ok(`busybox timeout 3 busybox wget -Y off -qO- ${flags}/hostname`)
  const containers = await running()
  assert.equal(containers.trim().split('\n').length, 4)

  await t.test('a script dumps the database by its name, and finds its files in the project', async () => {
    await query('create table orders as select 42 as id')
    assert.match(await shell.ok('docker exec db pg_dump -U postgres'), /COPY public\.orders .*\n42\n/)
    await shell.ok('test -f data/PG_VERSION')
    assert.equal(await shell.ok("docker ps -f 'name=^/db$' --format {{.Names}}"), 'db\n')
    await shell.ok('docker cp db:/etc/hostname copied && docker commit db copy && docker logs shop-web-1')
    await shell.ok(
      'docker run --rm --network container:db --volumes-from db:ro postgres pg_isready -h 127.0.0.1',
    )
    await shell.ok('docker network create side && docker network connect side db')
    await shell.ok('docker network disconnect side db')
  })

  await t.test("Traefik names a route after Compose's labels, and finds its port", async () => {
    await eventually('the route', () => get(`--header 'Host: web-shop' http://${host.address}`))
  })

  await t.test('a container finds its neighbours through the socket', async () => {
    const inspect = async (name: string) => {
      const client = socketClient('/var/run/docker.sock', `/containers/${name}/json`)
      return (await cluster.node(1).docker.run(['exec', 'shop-companion-1', ...client])).stdout
    }
    assert.match(await inspect('proxy'), /"Name":"\/proxy"/)
    const web = (await shell.ok('docker inspect -f {{.Id}} shop-web-1')).trim()
    assert.ok((await inspect('shop-companion-1')).includes(`"VolumesFrom":["${web}:ro"]`))
  })

  const sockets = [
    ["the engine's socket", host.engineUrl],
    ['skepd', `tcp://${host.address}:2375`],
  ]
  for (const version of ['2.40', '5.5'])
    for (const [socket, url] of sockets)
      await t.test(`Compose ${version} neither removes nor doubles them through ${socket}`, async () => {
        const compose = `DOCKER_HOST=${url} ${condaProgram('docker-compose', version)}`
        assert.equal(await shell.ok(`${compose} ps -aq`), '')
        for (const verb of ['start', 'up -d', 'up -d --remove-orphans'])
          assert.equal((await shell.run(`${compose} ${verb}`)).code, 1, verb)
        assert.equal(await running(), containers)
        for (const verb of ['stop', 'rm -sf', 'down', 'down --remove-orphans --volumes'])
          await shell.ok(`${compose} ${verb}`)
        assert.equal(await running(), containers)
        assert.equal(await query('select * from orders'), '42\n')
      })

  // Compose 1 takes the project's name only from the directory.
  shell.write('v1.yaml', composeFile.replace('name: shop\n', ''))
  for (const [socket, url] of sockets)
    await t.test(`Debian's Compose 1 neither removes nor doubles them through ${socket}`, async () => {
      for (const verb of ['up -d', 'kill', 'rm -sf', 'down', 'down --remove-orphans --volumes']) {
        const { stderr } = await shell.run(`DOCKER_HOST=${url} /usr/bin/docker-compose -f v1.yaml ${verb}`)
        // Compose must get as far as the swarm's network, or a name that is taken.
        assert.match(stderr, /^$|network|already in use/i, verb)
        assert.equal(await running(), containers, verb)
      }
    })

  await t.test(
    'a stopped container is reported, and waits for its start, also if skepd restarts',
    async () => {
      await shell.ok('docker stop db shop-web-1')
      await cluster.node(1).skepd.restart()
      await eventually('the status to name the stop', async () =>
        /shop_db.1: the container was stopped through the API/.test((await shell.run('skep status')).stdout),
      )
      await shell.ok('tar -cf backup.tar data && test ! -e data/postmaster.pid')
      await shell.ok('docker start db shop-web-1')
      await eventually('a green status', () => shell.ok('skep status'))
      await eventually('the published port', () => get(`http://${host.address}:8080`))
      await eventually('the virtual IP', () => shell.ok('docker exec db pg_isready -h db'))
      await shell.ok('docker restart db')
      assert.equal(await eventually('the database', () => query('select * from orders')), '42\n')
      assert.equal(await running(), containers)
    },
  )

  for (const [name, end] of Object.entries({
    'skep up': () => shell.ok('skep up -d'),
    'docker rm': () => shell.ok('docker rm db'),
    'a restart of the engine': () => host.restartEngine(),
  }))
    await t.test(`a stopped container is replaced after ${name}`, async () => {
      await shell.ok('docker stop db')
      await eventually('the stop', async () => (await shell.run('skep status')).code === 1)
      await end()
      assert.equal(await eventually('the database', () => query('select * from orders')), '42\n')
      await eventually('a green status', () => shell.ok('skep status'))
    })
})

for (const engine of ['docker-20', 'podman'] as const)
  test(`a container stops and starts by its name on ${engine}`, { skip }, async (t) => {
    const cluster = await TestCluster.swarm([{ engine }], { args: laptopFlags })
    t.after(() => cluster.stop())
    const host = cluster.hosts.host(1)
    const shell = new Laptop(host)
    const web = { image: 'busybox', command: 'httpd -f -h /etc', stop_signal: 'SIGKILL', ports: ['8080:80'] }
    shell.write('compose.yaml', JSON.stringify({ services: { web: { ...web, container_name: 'site' } } }))
    await shell.ok('skep deploy')
    const list = () => shell.ok("docker ps -a -f 'name=^site$' --format {{.Names}}:{{.ID}}")
    const before = await list()
    assert.match(before, /^site:\w+\n$/)

    await shell.ok('docker stop site')
    await eventually('the stop', async () => (await shell.run('skep status')).code === 1)
    await shell.ok('docker start site')
    await eventually('a green status', () => shell.ok('skep status'))
    const get = `busybox timeout 3 busybox wget -Y off -qO- http://${host.address}:8080/hostname`
    await eventually('the published port', () => shell.ok(get))
    assert.equal(await list(), before)
  })
