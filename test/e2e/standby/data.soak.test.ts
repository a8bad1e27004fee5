// A database is one thing, whichever replica has it. Each test has its own stack, on three workers.
import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, afterEach, before, beforeEach, describe, test } from 'node:test'
import type { SwarmState } from '../../../src/routes/schema/types.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { needs } from '../../lib/needs.js'

const dataDirectory = '/var/lib/postgresql/data'
const standbyLabel = '{ skep.standby: postgres }'
const tool = `
  tool:
    image: postgres:15
    entrypoint: [sleep, '1000000']
    stop_signal: SIGKILL
    volumes: [data:/files:ro]`

describe('the data of a database with a standby', { skip: needs('cli', 'engine', 'nftables', 'apt') }, () => {
  const directory = mkdtempSync(join(tmpdir(), 'skep-standby-'))
  let cluster: TestCluster
  let stacks = 0
  let rows = 0

  const stack = () => `shop${stacks}`
  const tryRun = (line: string, ...words: readonly string[]) =>
    skep(cluster.node(1), [...line.split(' '), ...words], { COMPOSE_FILE: join(directory, 'compose.yaml') })
  async function run(line: string, ...words: readonly string[]): Promise<string> {
    const { code, stdout, stderr } = await tryRun(line, ...words)
    assert.equal(code, 0, `skep ${line}: ${stdout}${stderr}`)
    return stdout
  }

  function writeProject({
    name = 'db',
    labels = standbyLabel,
    volumes = `data:${dataDirectory}`,
    check = 'pg_isready -h 127.0.0.1',
    others = '',
  } = {}): void {
    const project = `name: ${stack()}
services:
  ${name}:
    image: postgres:15
    environment: { POSTGRES_PASSWORD: secret }
    volumes: [${volumes}]
    healthcheck: { test: ${check}, start_period: 5m, start_interval: 1s }
    deploy: { labels: ${labels}, placement: { constraints: [node.role == worker] } }${others}
volumes:
  data:
  files:
`
    writeFileSync(join(directory, 'compose.yaml'), project)
  }

  async function readStatus(): Promise<SwarmState> {
    return (await cluster.node(1).skepd.request('GET', '/skep/v1/status')).json() as SwarmState
  }

  async function readPair() {
    const { standbys = [] } = await readStatus()
    const state =
      standbys.find(({ serviceName }) => serviceName === `${stack()}_db`) ?? assert.fail('no pair')
    const locate = ({ hostname = '', replica }: typeof state.primary) => {
      const number = Number(hostname.at(-1))
      return { name: hostname, number, slot: replica.slice(-1) }
    }
    return { ...state, primary: locate(state.primary), standby: locate(state.standby) }
  }

  const untilProtected = () =>
    eventually('a protected database', async () => {
      const pair = await readPair()
      assert.ok(pair.isProtected, pair.reason)
      return pair
    })

  /** Adds a row, and checks that the database has all earlier ones. */
  async function checkRows(name = 'db'): Promise<void> {
    rows++
    const query = `create table if not exists rows (id int primary key);
      insert into rows values (${rows}) on conflict do nothing; select count(*) from rows`
    const count = await eventually('a database that accepts writes', () =>
      run(`exec -T ${stack()}_${name} psql -U postgres -qAtc`, query),
    )
    assert.equal(Number(count), rows)
  }

  /** Deploys the project, and lets the second replica take over. */
  async function deployAndSwitch() {
    await run('deploy')
    await checkRows()
    if ((await untilProtected()).primary.slot === '1') await run('restart db')
    const pair = await untilProtected()
    assert.equal(pair.primary.slot, '2')
    await checkRows()
    return pair
  }

  before(async () => {
    const host = { engine: 'docker' } as const
    cluster = await TestCluster.swarm([host, host, host, host], {
      async prepare({ all }) {
        for (const { socketPath } of all) await importAppImage(socketPath, 'postgres:15')
      },
    })
  })
  beforeEach(() => {
    stacks++
    rows = 0
  })
  afterEach(() => cluster.node(1).docker.run(['stack', 'rm', stack()]))
  after(async () => {
    await cluster.stop()
    rmSync(directory, { recursive: true })
  })

  test('the label refuses files that the standby would lack', async () => {
    writeProject({ volumes: `data:${dataDirectory}, files:/files` })
    assert.match((await tryRun('deploy')).stderr, /would leave the files in \/files behind/)
    const labels = '{ skep.standby: postgres, skep.scratch: /files }'
    writeProject({ volumes: `data:${dataDirectory}, files:/files`, labels })
    await run('deploy')
    await untilProtected()
  })

  test('a service and a one-off command that share the volume follow the primary', async () => {
    writeProject({ others: tool })
    await deployAndSwitch()
    await eventually("the primary's files", () =>
      run('exec -T tool sh -c', 'test -e /files/PG_VERSION && test ! -e /files/standby.signal'),
    )
    await run('run -T db sh -c', 'test -e $PGDATA/PG_VERSION && test ! -e $PGDATA/standby.signal')
  })

  test('no change of the label, no rollback and no new name changes the rows', async () => {
    const { docker } = cluster.node(1)
    const service = `${stack()}_db`
    const untilUpdate = (state: string) =>
      eventually(state, async () => (await docker.ok(`service inspect ${service}`)).includes(`"${state}"`))
    writeProject()
    await deployAndSwitch()
    writeProject({ labels: '{}' })
    await run('deploy')
    await checkRows()

    const readStart = () => run('exec -T db psql -U postgres -Atc', 'select pg_postmaster_start_time()')
    const startedAt = await readStart()
    const failing = '--label-add skep.standby=postgres --update-failure-action rollback --user nobody-here'
    await docker.ok(`service update -d --no-resolve-image ${failing} ${service}`)
    await untilUpdate('rollback_completed')
    await checkRows()
    assert.equal(await readStart(), startedAt)

    writeProject()
    await run('deploy')
    await untilProtected()
    await checkRows()
    await docker.ok(`service rollback -d ${service}`)
    await untilUpdate('rollback_completed')
    await checkRows()
    await run(`rollback ${stack()} --to 1`)
    await untilProtected()
    await checkRows()
  })

  test("after `skep down`, a database without the label starts on the primary's files, under any name", async () => {
    writeProject()
    await deployAndSwitch()
    await run('down')
    writeProject({ name: 'renamed', labels: '{}' })
    await run('deploy')
    await checkRows('renamed')
  })

  test('the label can be removed during a promotion that hangs', async () => {
    writeProject()
    const { primary, standby, generation } = await deployAndSwitch()
    const freeze =
      'for p in /proc/[0-9]*; do ! grep -qs "^postgres: startup" $p/cmdline || kill -STOP ${p#/proc/}; done'
    await run(`exec -T --index ${standby.slot} db sh -c`, freeze)
    const host = cluster.hosts.host(primary.number)
    await host.docker.ok(`kill ${(await host.containersOf(`${stack()}_db`)).join(' ')}`)
    await eventually('a switch', async () => (await readPair()).generation > generation)
    writeProject({ labels: '{}' })
    await run('deploy')
    await checkRows()
    await eventually('a clear status', () => run(`status ${stack()}`))
  })

  test('the label can be removed before the first primary is chosen', async (t) => {
    const setAvailability = async (availability: string) => {
      for (const { name } of [cluster.node(3), cluster.node(4)])
        await cluster.node(1).docker.ok(`node update --availability ${availability} ${name}`)
    }
    await setAvailability('pause')
    t.after(() => setAvailability('active'))
    writeProject()
    await run('deploy --detach')
    await eventually('the first replica', () => run('exec -T --index 1 db true'))
    assert.equal((await readPair()).generation, 0)
    writeProject({ labels: '{}' })
    await run('deploy')
    await checkRows()
  })

  test('an update does not excuse a site that is down', async () => {
    const web = `
  web:
    image: postgres:15
    entrypoint: [sleep, '1000000']
    stop_signal: SIGKILL
    deploy: { labels: { skep.http: 'shop.test:80', skep.http.tls: 'off' } }`
    writeProject({ labels: '{}' })
    await run('deploy')
    writeProject({ labels: '{}', check: "'false'", others: web })
    await run('deploy --detach')
    await eventually('an outage that names the database', async () =>
      (await readStatus()).problems.some(
        ({ kind, services }) => kind === 'site-down' && services.includes(`${stack()}_db`),
      ),
    )
  })

  test("the advice for the standby's lost server leads back to a protected database", async () => {
    writeProject({ others: tool })
    const { standby } = await deployAndSwitch()
    cluster.hosts.host(standby.number).cut('both')
    const listRemedies = async () => (await readStatus()).problems.flatMap(({ remedies }) => remedies)
    const volume = `${stack()}_data`
    const remedies = await eventually('advice for the volume', async () => {
      const all = await listRemedies()
      return all.some(({ text }) => text.startsWith('Copy the primary')) && all
    })
    assert.doesNotMatch(JSON.stringify(remedies), /restore|without the data/)
    const { command = [] } = remedies.find(({ command }) => command?.includes(volume)) ?? assert.fail()
    await run(command.slice(1).join(' '))
    assert.notEqual((await untilProtected()).standby.name, standby.name)
    await checkRows()
  })
})
