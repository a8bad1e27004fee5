import assert from 'node:assert/strict'
import { execFile } from 'node:child_process'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { promisify } from 'node:util'
import { importAppImage } from '../lib/app-images.js'
import { TestCluster } from '../lib/cluster.js'
import { eventually } from '../lib/eventually.js'
import type { Host } from '../lib/host.js'
import { Hosts } from '../lib/hosts.js'
import { needs } from '../lib/needs.js'
import { skepPath } from '../lib/programs.js'
import { isSoak } from '../sim/seeds.js'

const updates = isSoak ? 20 : 1

/** The first host runs the manager and the client, which leaves two hosts for the database. */
const composeFile = (round: number) => `
x-deploy: &deploy
  placement: { constraints: [node.role == worker] }
  update_config: { monitor: 100ms }
  restart_policy: { delay: 100ms }
services:
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD: secret, ROUND: ${round} }
    volumes: [data:/var/lib/postgresql/data]
    ports: ['5432:5432']
    deploy: *deploy
  web:
    image: busybox
    command: httpd -f
    environment: { ROUND: ${round} }
    volumes: [/run:/host-tmpfs]
    stop_signal: SIGKILL
    deploy: *deploy
volumes:
  data:
`

/**
 * Prints the number of each acknowledged commit. It would also write to an empty database. Without keepalives, it would
 * wait for hours if a partition lost the response to its query.
 */
const clientScript = `
n=0
while sleep 0.1; do
  n=$((n + 1))
  psql -d "keepalives_idle=5 keepalives_interval=1 keepalives_count=5" \\
    -qc "create table if not exists commits (n int); insert into commits values ($n)" 2>/dev/null && echo $n
done`

const lines = (text: string) => text.split('\n').filter((line) => line !== '')

describe('PostgreSQL keeps every commit', { skip: needs('cli', 'current-docker', 'nftables', 'apt') }, () => {
  let hosts: Hosts
  let cluster: TestCluster
  /** `home` is the host with the data, and `spare` is the other worker. */
  let home: Host
  let spare: Host
  /** When each server ran, in Unix ms, by container ID. All hosts have the same clock. */
  const runs = new Map<string, { readonly startMs: number; readonly endMs: number }>()

  const docker = (line: string) => cluster.node(1).docker.ok(line)
  const nameOf = (host: Host) => cluster.node(host.number).name
  const acknowledged = async () => lines(await hosts.host(1).docker.ok('logs client'))
  const containers = async (host: Host, service: string, flags = '-q') =>
    lines(await host.docker.ok(`ps ${flags} --filter label=com.docker.swarm.service.name=${service}`))

  async function skep(...args: string[]): Promise<string> {
    const env = { ...process.env, DOCKER_HOST: cluster.node(1).skepd.host }
    return (await promisify(execFile)(process.execPath, [skepPath, ...args], { env })).stdout
  }

  function deploy(round: number): Promise<string> {
    const file = join(cluster.node(1).skepd.dir, 'compose.yaml')
    writeFileSync(file, composeFile(round))
    return skep('deploy', 'shop', '-c', file, '--timeout', '4m')
  }

  async function waitsBecause(state: string): Promise<void> {
    const reason = `volume shop_data is on ${nameOf(home)}, which is ${state}`
    await eventually(reason, async () => (await skep('explain', 'shop_db')).includes(reason))
    await eventually('web on the other host', async () => (await containers(spare, 'shop_web')).length === 1)
    assert.deepEqual(await containers(spare, 'shop_db', '-aq'), [])
  }

  /** Waits for a new commit. Then checks that none is missing, and that no two servers ever ran at once. */
  async function verify(): Promise<void> {
    await eventually('the server', async () =>
      (await docker('service ps shop_db -f desired-state=running --format {{.CurrentState}}')).startsWith(
        'Running',
      ),
    )
    const known = (await acknowledged()).length
    await eventually('a new commit', async () => (await acknowledged()).length > known)
    const expected = await acknowledged()
    const stored = await eventually('the rows', async () =>
      lines(await hosts.host(1).docker.ok('exec -i client psql -At -v ON_ERROR_STOP=1', 'table commits')),
    )
    assert.deepEqual(
      expected.filter((n) => !stored.includes(n)),
      [],
    )
    assert.equal((await containers(home, 'shop_db')).length, 1)

    await Promise.all([home, spare].map(readEvents))
    const ordered = [...runs.values()].sort((a, b) => a.startMs - b.startMs)
    assert.equal(ordered.at(-1)?.endMs, Infinity)
    assert.deepEqual(
      ordered.filter(({ startMs }, at) => startMs < (ordered[at - 1]?.endMs ?? 0)),
      [],
    )
  }

  /** The engine's events also cover containers that were removed since. */
  async function readEvents(host: Host): Promise<void> {
    const query = `--since 1 --until ${Date.now() / 1000} -f label=com.docker.swarm.service.name=shop_db`
    for (const line of lines(
      await host.docker.ok(`events ${query} --format {{.Action}},{{.Actor.ID}},{{.TimeNano}}`),
    )) {
      const [action, id = '', nanos] = line.split(',')
      if (action === 'start' && !runs.has(id)) runs.set(id, { startMs: Number(nanos) / 1e6, endMs: Infinity })
      if (action === 'die') endRun(id, Number(nanos) / 1e6)
    }
  }

  function endRun(id: string, endMs: number): void {
    const run = runs.get(id)
    if (run?.endMs === Infinity) runs.set(id, { ...run, endMs })
  }

  before(async () => {
    hosts = await Hosts.create([{ engine: 'docker' }, { engine: 'docker-current' }, { engine: 'docker' }])
    await hosts.startEngines()
    await Promise.all(hosts.all.map(({ socketPath }) => importAppImage(socketPath, 'postgres')))
    cluster = await TestCluster.start(3, [], {
      sites: hosts.all,
      engines: hosts.all.map(({ socketPath }) => `unix://${socketPath}`),
    })
    await cluster.init()
    for (const number of [2, 3]) await cluster.join(number, 'worker')
    const { address, docker: engine } = hosts.host(1)
    const database = `PGHOST=${address} -e PGUSER=postgres -e PGPASSWORD=secret -e PGCONNECT_TIMEOUT=5`
    const run = `run -d --name client --network host --init -e ${database} postgres sh -c`
    const { code, stderr } = await engine.run([...run.split(' '), clientScript])
    assert.equal(code, 0, stderr)
  })

  after(async () => {
    await cluster.stop()
    await hosts.stop()
  })

  test('the first deployment', async () => {
    assert.match(
      await deploy(0),
      /volume shop_data is one set of files: all tasks of shop_db stay on one node/,
    )
    const isOnSecond = (await containers(hosts.host(2), 'shop_db')).length === 1
    home = hosts.host(isOnSecond ? 2 : 3)
    spare = hosts.host(isOnSecond ? 3 : 2)
    await verify()
  })

  for (let round = 1; round <= updates; round++) {
    test(`update ${round}`, async () => {
      await deploy(round)
      await verify()
      assert.equal(runs.size, round + 1)
    })
  }

  if (isSoak) {
    test('restarts of every skepd', async () => {
      for (const signal of ['SIGTERM', 'SIGKILL'] as const) {
        for (const { skepd } of cluster.nodes) {
          await skepd.restart(signal)
          await eventually('all nodes', async () =>
            (await cluster.list()).every((line) => line.includes(' ready ')),
          )
          await verify()
        }
      }
      assert.equal(runs.size, updates + 1)
    })

    test('a power loss', async () => {
      await home.reboot()
      for (const id of runs.keys()) endRun(id, Date.now())
      await waitsBecause('down')
      const started = cluster.node(home.number).skepd.restart()
      await eventually('the plugin', () => existsSync(home.path('/run/docker/plugins/skep.sock')))
      await Promise.all([started, home.startEngine()])
      await verify()
    })
  }

  test('a drain', async () => {
    assert.match(await skep('drain', nameOf(home)), /shop_db\.1\.\w+ will wait: volume shop_data is on node-/)
    await waitsBecause('drained')
    await docker(`node update --availability active ${nameOf(home)}`)
    // A tmpfs mount does not tie `web` to its node.
    assert.match(await skep('drain', '--dry-run', nameOf(spare)), /shop_web\.1\.\w+ will move\n/)
    await verify()
  })

  test('a partition', async () => {
    const restoreHeartbeats = isSoak ? undefined : await cluster.shortenHeartbeats()
    home.cut('both')
    await waitsBecause('down')
    await restoreHeartbeats?.()
    assert.equal((await containers(home, 'shop_db')).length, 1)
    home.heal()
    await verify()
  })

  test('stack rm, and a new deployment', async () => {
    await docker('stack rm shop')
    assert.match(await deploy(0), new RegExp(`all tasks of shop_db stay on ${nameOf(home)}`))
    await verify()
  })

  test('a volume move', async (t) => {
    await skep('volume', 'move', 'shop_data', nameOf(spare))
    ;[home, spare] = [spare, home]
    await verify()
    t.diagnostic(`${(await acknowledged()).length} commits, ${runs.size} servers`)
  })

  test('an init script outlasts the health check', async (t) => {
    const [initSeconds, retries] = isSoak ? [45, 25] : [4, 1]
    const { dir } = cluster.node(1).skepd
    const file = join(dir, 'slow.yaml')
    writeFileSync(
      join(dir, 'init.sql'),
      `create table a (); select pg_sleep(${initSeconds}); create table b ();`,
    )
    writeFileSync(
      file,
      `
services:
  db:
    image: postgres
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [./init.sql:/docker-entrypoint-initdb.d/init.sql:ro]
    healthcheck: { test: pg_isready -h 127.0.0.1, interval: 1s, retries: ${retries} }
    deploy:
      placement: { constraints: [node.hostname == ${nameOf(home)}] }
      update_config: { monitor: 100ms }
`,
    )
    const output = await skep('deploy', 'slow', '-c', file, '--timeout', '4m')
    t.diagnostic(output)
    assert.match(output, /slow_db\.1: the container is unhealthy, and keeps running/)
    const [first, ...successors] = await containers(home, 'slow_db', '-aq')
    assert.deepEqual(successors, [])
    await home.docker.ok(`exec -i ${first} psql -U postgres -v ON_ERROR_STOP=1`, 'table a; table b')
  })
})
