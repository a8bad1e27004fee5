import assert from 'node:assert/strict'
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { stringify } from 'yaml'
import { importAppImage } from '../../lib/images/app-images.js'
import { eventually } from '../../lib/eventually.js'
import { cachedRoot } from '../../lib/images/image.js'
import { needs } from '../../lib/needs.js'
import { Registry } from '../../lib/servers/registry.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { firstSeed } from '../../sim/seeds.js'
import { outsideRegistry } from '../../lib/labs/network-bed.js'
import { SiteBed, siteNeeds, succeeded } from '../../lib/labs/site-bed.js'

const publishedPort = 8000
/** How long each crashing release lives. Over many seeds, they meet every step of the node's check of its ports. */
const lifetimesMs = [0, 90, 180, 270].map((ms) => ms + (firstSeed % 90))
const site = `${outsideRegistry}/site`
const postgres = `${outsideRegistry}/postgres`

/** The good release of each stack's one service. No file says how to update it. */
const good = {
  site: { image: `${site}:1`, deploy: { labels: { 'skep.http': 'shop.test:8080' } } },
  port: { image: `${site}:1`, ports: [`${publishedPort}:8080`] },
  database: {
    image: `${postgres}:1`,
    environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' },
    volumes: ['data:/var/lib/postgresql/data'],
  },
}
type Stack = keyof typeof good
const stacks = Object.keys(good) as readonly Stack[]

interface BadRelease {
  readonly name: string
  /** Returns the keys that differ from the good release. */
  readonly change: (stack: Stack) => object
  /** Must match the first lines of the error output. */
  readonly cause: (stack: Stack) => RegExp
  /** Whether the fault shows only when the new container runs. Only then may the database stop. */
  readonly showsLate?: true
  /** Whether the new container runs, and never becomes ready. */
  readonly neverReady?: true
  readonly loginExpires?: true
}

const tagged = (tag: string) => (stack: Stack) => ({ image: good[stack].image.replace(/1$/, tag) })
/**
 * Each of the two faults takes the whole timeout, so the stacks share them. The database has no published port or route,
 * so no port is wrong for it: see `port-check.test.ts`.
 */
const hasWrongPort = (stack: Stack) => stack !== 'database' && (firstSeed + stacks.indexOf(stack)) % 2 === 0
const listening = (stack: Stack, address: string, port: number) =>
  stack === 'database'
    ? { command: `postgres -c listen_addresses=${address}` }
    : { environment: { ADDRESS: `${address}:${port}` } }
const missingPath = { type: 'bind', source: '/srv/missing', target: '/x', bind: { create_host_path: false } }

const badReleases: readonly BadRelease[] = [
  { name: 'no such tag', change: tagged('1-alpin'), cause: () => /1-alpin.*(manifest unknown|not found)/s },
  {
    name: 'expired login',
    change: tagged('2'),
    cause: () => /unauthorized|docker login/i,
    loginExpires: true,
  },
  { name: 'wrong architecture', change: tagged('s390x'), cause: () => /linux\/s390x/ },
  {
    name: 'missing path',
    change: (stack) => ({ volumes: [...(stack === 'database' ? good.database.volumes : []), missingPath] }),
    cause: () => /\/srv\/missing/,
  },
  {
    name: 'crash',
    change: () => ({ command: ['sh', '-c', 'echo cannot read the settings; exit 7'] }),
    cause: () => /exited with code 7/,
    showsLate: true,
  },
  {
    name: 'never healthy',
    change: () => ({ healthcheck: { test: ['CMD', 'false'], interval: '1s', retries: 2 } }),
    cause: () => /its health check has not passed yet/,
    showsLate: true,
    neverReady: true,
  },
  {
    name: 'wrong port or loopback only',
    change: (stack) =>
      hasWrongPort(stack) ? listening(stack, '0.0.0.0', 8081) : listening(stack, '127.0.0.1', 8080),
    cause: (stack) => (hasWrongPort(stack) ? /8081/ : /127\.0\.0\.1/),
    showsLate: true,
    neverReady: true,
  },
]

describe('bad releases on three hosts', { skip: needs(...siteNeeds, 'registry', 'apt') }, () => {
  const dir = mkdtempSync(join(tmpdir(), 'skep-releases-'))
  let bed: SiteBed
  let registry: Registry

  const deploy = (stack: Stack, change: object = {}, timeout = '3m') => {
    const file = join(dir, `${stack}.yaml`)
    const volumes = stack === 'database' ? { data: {} } : {}
    writeFileSync(file, stringify({ services: { app: { ...good[stack], ...change } }, volumes }))
    const env = { DOCKER_CONFIG: bed.swarm.manager.config }
    return skep(
      { skepd: bed.swarm.skepd(bed.via) },
      ['deploy', '--with-registry-auth', '--timeout', timeout, '-c', file, stack],
      env,
    )
  }
  const deployGood = () => Promise.all(stacks.map(async (stack) => succeeded(await deploy(stack))))
  const sql = (query: string) =>
    eventually('the database', async () => {
      const [host = bed.via] = await bed.hostsOf('database_app')
      const container = (await host.docker.ok('ps -q --filter name=database_app')).trim()
      const psql = ['psql', '-h', '127.0.0.1', '-U', 'postgres', '-Atc', query]
      return succeeded(await host.docker.run(['exec', container, ...psql])).trim()
    })
  const databaseStart = () => sql('select pg_postmaster_start_time()')

  before(async () => {
    // Podman has no flag for a registry without TLS.
    const registries = (process.env['CONTAINERS_REGISTRIES_CONF'] = join(dir, 'registries.conf'))
    writeFileSync(registries, `[[registry]]\nlocation = "${outsideRegistry}"\ninsecure = true\n`)
    bed = await SiteBed.create('worker')
    registry = await Registry.start({ inNetwork: bed.swarm.hosts.outside.wrap }, { ci: 'a' }, outsideRegistry)
    await importAppImage(bed.via.socketPath, 'postgres')
    await bed.docker(`login --username ci --password-stdin ${outsideRegistry}`, 'a')
    for (const name of ['site', 'postgres']) {
      const image = `${outsideRegistry}/${name}:1`
      for (const line of [`tag ${name} ${image}`, `push -q ${image}`, `rmi ${image}`]) await bed.docker(line)
      registry.put(name, '2', cachedRoot('busybox', []), { version: Buffer.from('2') })
      registry.put(name, 's390x', cachedRoot('busybox', []), { version: Buffer.from('3') }, 's390x')
    }
    await bed.pebble.setRecords({ 'shop.test': bed.addresses })
    succeeded(await bed.turnOn())
    await deployGood()
    await bed.serves('https://shop.test')
    await sql('create table orders as select 42 as id')
  })
  after(async () => {
    await registry?.stop()
    await bed?.stop()
    rmSync(dir, { recursive: true, force: true })
  })

  for (const { name, change, cause, showsLate, neverReady, loginExpires } of badReleases) {
    test(name, async (t) => {
      const started = await databaseStart()
      const loads = [bed.post('shop.test'), bed.post('shop.test', { plainPort: publishedPort })]
      const endLoads = () => Promise.all(loads.map((end) => end()))
      t.after(endLoads)
      if (loginExpires) registry.setUsers({ ci: 'b' })
      const results = await Promise.all(
        stacks.map(async (stack) => {
          const startMs = performance.now()
          const result = await deploy(stack, change(stack), neverReady && '40s')
          return { stack, ...result, seconds: Math.round((performance.now() - startMs) / 1000) }
        }),
      )
      registry.setUsers({ ci: 'a' })
      if (showsLate) await deployGood()
      const reports = await endLoads()

      for (const { stack, code, stdout, stderr, seconds } of results) {
        await t.test(stack, (one) => {
          const firstLines = stderr.split('\n').slice(0, 3).join('\n')
          one.diagnostic(`exit ${code} after ${seconds} s: ${stderr.split('\n')[0]}`)
          assert.equal(code, neverReady ? 3 : showsLate ? 2 : 1, stdout + stderr)
          assert.match(firstLines, cause(stack), stdout + stderr)
        })
      }
      t.diagnostic(`${reports.map(({ sent }) => sent).join(' and ')} requests`)
      assert.deepEqual(
        reports.flatMap(({ failures }) => failures),
        [],
      )
      assert.equal(await sql('select id from orders'), '42')
      if (!showsLate) assert.equal(await databaseStart(), started, 'the database has stopped')
    })
  }

  test(`a site loses no request in ${lifetimesMs.length} releases that crash at once`, async () => {
    const end = bed.post('shop.test')
    const codes = []
    for (const ms of lifetimesMs)
      codes.push((await deploy('site', { command: ['sh', '-c', `usleep ${ms * 1000}; exit 7`] })).code)
    assert.deepEqual((await end()).failures, [])
    assert.deepEqual(new Set(codes), new Set([2]))
  })

  test('a site with one replica that boots for 3 s loses no request', async (t) => {
    const end = bed.post('shop.test')
    const result = await deploy('site', { environment: { BOOT: '3s' } })
    const { sent, failures } = await end()
    succeeded(result)
    t.diagnostic(`${sent} requests`)
    assert.deepEqual(failures, [])
  })

  test('a private image without --with-registry-auth changes nothing', async () => {
    const file = join(dir, 'private.yaml')
    writeFileSync(file, stringify({ services: { app: { image: `${site}:1` } } }))
    const env = { DOCKER_CONFIG: bed.swarm.manager.config }
    const { code, stderr } = await skep(
      { skepd: bed.swarm.skepd(bed.via) },
      ['deploy', '-c', file, 'new'],
      env,
    )
    assert.match(stderr, /^skep deploy: .* is private.* Add --with-registry-auth\n$/)
    assert.equal(code, 1)
  })

  test('the database runs while a slow registry holds up the pull', async (t) => {
    const image = `${postgres}:1.1`
    for (const line of [`tag postgres ${image}`, `push -q ${image}`, `rmi ${image}`]) await bed.docker(line)
    const started = await databaseStart()
    const nft = (script: string) => bed.swarm.hosts.outside.exec('nft', script)
    await nft('table ip slow { chain in { type filter hook input priority 0; tcp dport 5000 drop; }; }')
    const resume = () => nft('flush table ip slow')
    t.after(resume)
    await bed.docker(
      `service update -d --with-registry-auth --no-resolve-image --image ${image} database_app`,
    )
    await eventually('the pull to take 5 s', async () =>
      /Preparing ([5-9]|\d\d) seconds/.test(await bed.docker('service ps database_app')),
    )
    assert.equal(await databaseStart(), started)
    await resume()
    await eventually('the new database', async () => (await databaseStart()) !== started)
    assert.equal(await sql('select id from orders'), '42')
  })

  test('a missing tag stops nothing through the stock CLI either', async () => {
    const started = await databaseStart()
    const update = ['service', 'update', '--with-registry-auth', '--image', `${postgres}:1-alpin`]
    const { code, stdout, stderr } = await bed.swarm.manager.run([...update, 'database_app'])
    assert.match(stdout + stderr, /update paused/)
    assert.equal(code, 1)
    assert.equal(await databaseStart(), started)
  })
})
