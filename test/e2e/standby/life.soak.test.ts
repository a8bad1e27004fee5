// The ordinary life of a database with a standby, on two workers. A client on the manager writes all the time.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { Spec } from '../../../src/model/spec/schema.js'
import type { SwarmStateSchema } from '../../../src/routes/schema/status.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { needs } from '../../lib/needs.js'

type SwarmState = Spec<typeof SwarmStateSchema>

const kept = '/var/lib/postgresql/data/pgsql_tmp.skep/kept'
const url = 'postgres://app:secret@db/app?connect_timeout=2'
/** Prints the number of each acknowledged row, with the time since the host's boot. */
const writer = `n=0; while :; do n=$$((n+1)); timeout 3 psql -qc "insert into writes values ($$n)" '${url}' 2>/dev/null && echo $$n $$(cut -d' ' -f1 /proc/uptime); sleep 0.1; done`

describe('a database with a standby', { skip: needs('cli', 'engine', 'nftables', 'apt') }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-standby-'))
  let cluster: TestCluster
  let acknowledged = 0

  const tryRun = (line: string) =>
    skep(cluster.node(1), line.split(' '), { COMPOSE_FILE: join(directory, 'compose.yaml') })
  async function run(line: string): Promise<string> {
    const { code, stdout, stderr } = await tryRun(line)
    assert.equal(code, 0, `skep ${line}: ${stdout}${stderr}`)
    return stdout
  }

  function writeProject({
    image = 'postgres:15',
    labels = '{ skep.standby: postgres }',
    connections = 50,
  } = {}) {
    const project = `name: shop
services:
  db:
    image: ${image}
    command: -c max_connections=${connections}
    environment: { POSTGRES_USER: app, POSTGRES_PASSWORD: secret, PGPASSWORD: secret }
    volumes: [data:/var/lib/postgresql/data]
    healthcheck: { test: pg_isready -U app -h 127.0.0.1, start_period: 1m, start_interval: 1s }
    deploy: { labels: ${labels}, placement: { constraints: [node.role == worker] } }
  client:
    image: postgres:15
    entrypoint: [sh, -c, ${JSON.stringify(writer)}]
    stop_signal: SIGKILL
    depends_on: { db: { condition: service_healthy } }
    deploy: { placement: { constraints: [node.role == manager] } }
volumes:
  data:
`
    writeFileSync(join(directory, 'compose.yaml'), project)
  }

  async function readStatus(): Promise<SwarmState> {
    const { text } = await cluster.node(1).skepd.request('GET', '/skep/v1/status')
    return JSON.parse(text) as SwarmState
  }

  function untilProtected() {
    return eventually('a protected database', async () => {
      const [state = assert.fail('no standby')] = (await readStatus()).standbys ?? []
      assert.ok(state.isProtected, state.reason)
      const locate = ({ hostname = '', replica }: typeof state.primary) => {
        const number = Number(hostname.at(-1))
        return { ...cluster.node(number), host: cluster.hosts.host(number), slot: replica.slice(-1) }
      }
      return { generation: state.generation, primary: locate(state.primary), standby: locate(state.standby) }
    })
  }

  async function isWarnedOfKeptDatabase(slot: string): Promise<boolean> {
    const { warnings } = await readStatus()
    return warnings.some(({ text }) => text.includes(`skep exec --index ${slot} shop_db rm -r ${kept}`))
  }

  async function dropKeptDatabase(slot: string): Promise<void> {
    await eventually('a warning', () => isWarnedOfKeptDatabase(slot))
    await run(`exec -T --index ${slot} shop_db rm -r ${kept}`)
    await eventually('no warning', async () => !(await isWarnedOfKeptDatabase(slot)))
  }

  async function findClient(): Promise<string> {
    const [container = assert.fail('no client')] = await cluster.hosts.host(1).containersOf('shop_client')
    return container
  }

  async function sql(query: string): Promise<string> {
    const line = `exec -i ${await findClient()} psql -qAt -v ON_ERROR_STOP=1 ${url}`
    return (await cluster.hosts.host(1).docker.ok(line, query)).trim()
  }

  async function listWrites() {
    const log = await cluster.hosts.host(1).docker.ok(`logs ${await findClient()}`)
    return [...log.matchAll(/^(\d+) ([\d.]+)$/gm)].map(([, id = '', seconds]) => ({
      id,
      seconds: Number(seconds),
    }))
  }

  /** Waits for further writes, and checks that the database has all acknowledged ones. Returns their longest pause. */
  async function checkWrites(): Promise<string> {
    const { length } = await listWrites()
    const writes = await eventually('further writes', async () => {
      const all = await listWrites()
      return all.length > length + 2 && all
    })
    const stored = new Set((await sql('select id from writes')).split('\n'))
    assert.deepEqual(
      writes.filter(({ id }) => !stored.has(id)),
      [],
    )
    const times = writes.slice(Math.max(0, acknowledged - 1)).map(({ seconds }) => seconds)
    acknowledged = writes.length
    return `the longest pause was ${Math.max(...times.slice(1).map((time, at) => time - (times[at] ?? time))).toFixed(1)} s`
  }

  before(async () => {
    const worker = { engine: 'docker', hasDisk: true } as const
    cluster = await TestCluster.swarm([{ engine: 'docker' }, worker, worker], {
      async prepare({ all }) {
        for (const { socketPath, disk } of all) {
          await importAppImage(socketPath, 'postgres:15')
          await importAppImage(socketPath, 'postgres:15-bookworm')
          await disk?.flush()
        }
      },
    })
  })
  after(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })

  test('a new project is protected, and its name leads only to the primary', async () => {
    writeProject()
    await run('deploy')
    await sql('create table writes (id int)')
    const { primary } = await untilProtected()
    await checkWrites()
    assert.match(await run('status'), new RegExp(`shop_db +shop_db.\\d on ${primary.name} .* yes`))
    for (let tries = 0; tries < 4; tries++) assert.equal(await sql('select pg_is_in_recovery()'), 'f')
    assert.equal(await sql('select sync_state from pg_stat_replication'), 'sync')
  })

  test('a drain switches over, and the former primary rejoins without a new copy', async (t) => {
    const { primary, standby } = await untilProtected()
    await checkWrites()
    assert.match(await run(`drain ${primary.name}`), new RegExp(`its standby on ${standby.name} takes over`))
    t.diagnostic(await checkWrites())
    assert.match((await tryRun('status')).stdout, /shop_db would not survive the loss of a server/)
    assert.match((await tryRun(`drain ${standby.name}`)).stdout, /its standby is not in sync/)

    await cluster.node(1).docker.ok(`node update --availability active ${primary.name}`)
    assert.equal((await untilProtected()).primary.name, standby.name)
    assert.match(await run('logs db'), /the primary has all that this server wrote/)
    assert.equal(await run('exec -T db psql -U app -Atc show\tin_hot_standby'), 'off\n')
  })

  test("neither a restart of the primary's skepd nor a pause of its container causes a failover", async () => {
    const { primary, generation } = await untilProtected()
    const [container] = await primary.host.containersOf('shop_db')
    await primary.host.docker.ok(`pause ${container}`)
    await eventually('the standby to lose it', async () =>
      (await run('logs db')).includes('terminating walreceiver due to timeout'),
    )
    await primary.host.docker.ok(`unpause ${container}`)
    await checkWrites()
    assert.equal((await untilProtected()).generation, generation)

    await primary.skepd.kill()
    await checkWrites()
    await primary.skepd.restart()
    assert.equal((await untilProtected()).generation, generation)
  })

  test('a power cut loses no acknowledged write', async (t) => {
    const { primary, standby } = await untilProtected()
    await checkWrites()
    await primary.host.losePower()
    t.diagnostic(await checkWrites())
    await primary.host.startEngine()
    await primary.skepd.restart('SIGKILL')
    assert.equal((await untilProtected()).primary.name, standby.name)
    await checkWrites()
  })

  test('a primary that is cut off acknowledges nothing, and keeps the row that only it has', async () => {
    const { primary, standby } = await untilProtected()
    const [container] = await primary.host.containersOf('shop_db')
    primary.host.cut('both')
    const lonely = primary.host.docker.run([
      'exec',
      `${container}`,
      'psql',
      '-U',
      'app',
      '-c',
      'insert into writes values (-1)',
    ])
    await checkWrites()
    primary.host.heal()
    assert.notEqual((await lonely).code, 0)
    assert.equal((await untilProtected()).primary.name, standby.name)
    assert.equal(await sql('select count(*) from writes where id = -1'), '0')

    await eventually('a warning', () => isWarnedOfKeptDatabase(primary.slot))
    const read = `cd ${kept}; cd "$(ls | tail -1)" && chmod 700 . && rm -f postmaster.pid && pg_ctl start -sD . -l /tmp/log -o '-p 5433' && psql -p 5433 -U app -Atc 'select count(*) from writes where id = -1' && pg_ctl stop -sD .`
    const { stdout, stderr } = await skep(cluster.node(1), [
      'exec',
      '-T',
      '--index',
      primary.slot,
      '-u',
      'postgres',
      'shop_db',
      'sh',
      '-c',
      read,
    ])
    assert.equal(stdout, '1\n', stderr)
    await dropKeptDatabase(primary.slot)
  })

  test('a primary that stays cut off stops, so that it serves no stale reads', async () => {
    const { primary, standby } = await untilProtected()
    const [container] = await primary.host.containersOf('shop_db')
    primary.host.cut('both')
    await checkWrites()
    const isReady = async () =>
      (await primary.host.docker.run(['exec', `${container}`, 'pg_isready'])).code === 0
    await eventually('its server to stop', async () => !(await isReady()))
    primary.host.heal()
    assert.equal((await untilProtected()).primary.name, standby.name)
  })

  test('an update of the image and to a higher limit replaces the standby first, and switches once', async (t) => {
    const { generation } = await untilProtected()
    await checkWrites()
    writeProject({ image: 'postgres:15-bookworm', connections: 60 })
    await run('deploy')
    assert.equal((await untilProtected()).generation, generation + 1)
    t.diagnostic(await checkWrites())
  })

  test('every client is refused what would lose writes', async () => {
    const { docker } = cluster.node(1)
    assert.match((await tryRun('scale db=1')).stderr, /keeps its standby as a second replica/)
    assert.match(
      await docker.fails('service scale -d shop_db=3'),
      /needs a replicated service with one replica/,
    )
    assert.match(
      await docker.fails(
        'service update -d --no-resolve-image --label-rm skep.image --image postgres:18 shop_db',
      ),
      /18 cannot follow 15/,
    )
    assert.match((await tryRun('scale db=3')).stderr, /needs a replicated service with one replica/)
  })

  test('a stop and a removal keep the roles', async () => {
    const { primary } = await untilProtected()
    await run('stop db')
    await run('start db')
    assert.equal((await untilProtected()).primary.name, primary.name)
    await run('down db')
    await run('deploy')
    await untilProtected()
    await checkWrites()
  })

  test('without the label, the primary goes on alone, whichever replica it is', async () => {
    if ((await untilProtected()).primary.slot === '1') await run('restart db')
    const { primary, standby } = await untilProtected()
    assert.equal(primary.slot, '2')
    writeProject({ image: 'postgres:15-bookworm', connections: 60, labels: '{}' })
    await run('deploy')
    await checkWrites()
    assert.equal(await sql('show synchronous_standby_names'), '')
    assert.equal((await readStatus()).standbys, undefined)
    assert.match(await run('volume ls'), new RegExp(`shop_data +${standby.name} .* old copy`))
  })

  test("the label protects an existing database, and keeps the earlier standby's files aside", async () => {
    writeProject({ image: 'postgres:15-bookworm', connections: 60 })
    await run('deploy')
    const { standby } = await untilProtected()
    await checkWrites()
    await dropKeptDatabase(standby.slot)
  })

  test('a primary that a user has given up returns as the standby, and keeps its rows aside', async () => {
    const { primary, standby } = await untilProtected()
    await run(`drain --wait ${standby.name}`)
    await sql('insert into writes values (-2)')
    primary.host.cut('both')
    await cluster.node(1).docker.ok(`node update --availability active ${standby.name}`)
    await eventually('the status to say so', async () =>
      (await tryRun('status')).stdout.includes('shop_db is down, because its primary'),
    )
    await eventually(
      'the standby to run',
      async () => (await tryRun(`exec -T --index ${standby.slot} db true`)).code === 0,
    )
    assert.match((await tryRun('exec -T db true')).stderr, /the primary of shop_db does not run/)
    await run(`volume forget shop_data --node ${primary.name}`)
    await eventually('the standby to take over', async () => (await tryRun('exec -T db true')).code === 0)
    primary.host.heal()
    assert.equal((await untilProtected()).primary.name, standby.name)
    assert.equal(await sql('select count(*) from writes where id = -2'), '0')
    await dropKeptDatabase(primary.slot)
  })
})
