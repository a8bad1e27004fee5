// Slow, unlucky and broken releases of real programs, under Skep and under Compose. Skep must never end worse.
import assert from 'node:assert/strict'
import { join, resolve } from 'node:path'
import { after, before, describe, test, type TestContext } from 'node:test'
import { setTimeout as wait } from 'node:timers/promises'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { importAppImage } from '../../lib/images/app-images.js'
import { pythonImage } from '../../lib/images/python-image.js'
import { redisImage } from '../../lib/images/redis-image.js'
import { ShopProject, type Services, type Tool } from '../../lib/labs/shop-project.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'

interface Scene {
  readonly name: string
  /** The release that works, and the site's answer under it. */
  readonly first: Services
  readonly firstAnswer?: string
  readonly second: Services
  /** How long the second command waits. */
  readonly timeoutSeconds?: number
  /** The site's last answer, or undefined if it stays down. */
  readonly answers: Readonly<Record<Tool, string | undefined>>
  readonly skep: { readonly exit: number; readonly says?: RegExp; readonly maxSecondsDown?: number }
  /** Freezes the skepd of the containers' node for this long, once the second release has started. */
  readonly freezeSeconds?: number
  readonly checkData?: (project: ShopProject) => Promise<void>
}

/** Returns the service with `shop-app/shop.py`. Each release has its own image. */
const web = (release: 1 | 2, environment: object = {}, more: object = {}) => ({
  image: `shop:${release}`,
  environment,
  ...more,
})
const healthcheck = { test: 'wget -Y off -qO- 127.0.0.1', interval: '10s', retries: 3 }
const volumes = ['data:/data']
const both = (answer: string | undefined) => ({ Skep: answer, Compose: answer })

const db = {
  image: 'postgres',
  environment: { POSTGRES_HOST_AUTH_METHOD: 'trust' },
  volumes: ['data:/var/lib/postgresql/data'],
  healthcheck: { test: 'pg_isready -h 127.0.0.1', interval: '5s', retries: 50 },
}
const postgres = { DATABASE: 'postgresql://postgres@db/postgres' }
const afterDb = { depends_on: { db: { condition: 'service_healthy' } } }
const sqlite = { DATABASE: 'sqlite:////data/shop.db', LISTENS_FIRST: 1 }

function redis({ version = '7.2', password = 'old', startSeconds = 0 }, more: object = {}) {
  const script = `sleep ${startSeconds}; exec redis-server --requirepass ${password}`
  return { image: `redis:${version}`, command: ['sh', '-c', script], volumes: ['cache:/data'], ...more }
}
const redisCheck = { healthcheck: { test: 'redis-cli -a old ping | grep PONG', interval: '5s', retries: 3 } }
const patientWeb = web(1, { REDIS_PASSWORD: 'old', REDIS_SECONDS: 240, VISITOR: 'ada' })

/** These mostly wait, so they all run at once. */
const slowScenes: readonly Scene[] = [
  {
    name: 'a migration of PostgreSQL takes longer than the health check allows',
    first: { db, web: web(1, postgres, { healthcheck: { ...healthcheck, retries: 30 }, ...afterDb }) },
    firstAnswer: 'release 1, 100 rows',
    second: { db, web: web(2, { ...postgres, MIGRATION_SECONDS: 55 }, { healthcheck, ...afterDb }) },
    answers: both('release 2, 100 rows'),
    skep: { exit: 0 },
  },
  {
    name: 'a migration of SQLite takes as long, and the application answers with 503 meanwhile',
    first: { web: web(1, sqlite, { healthcheck: { ...healthcheck, retries: 30 }, volumes }) },
    firstAnswer: 'release 1, 100 rows',
    second: { web: web(2, { ...sqlite, MIGRATION_SECONDS: 55 }, { healthcheck, volumes }) },
    answers: both('release 2, 100 rows'),
    skep: { exit: 0 },
  },
  {
    name: 'Redis and web get a new password, and web crashes while Redis starts',
    first: { redis: redis({}), web: patientWeb },
    firstAnswer: 'release 1, visitor ada',
    second: {
      redis: redis({ password: 'new', startSeconds: 15 }),
      web: web(1, { REDIS_PASSWORD: 'new', REDIS_SECONDS: 10 }),
    },
    answers: both('release 1, visitor ada'),
    skep: { exit: 0 },
  },
  {
    name: 'web migrates, and then crashes until a new Redis is up',
    first: { db, web: web(1, postgres, afterDb) },
    firstAnswer: 'release 1, 100 rows',
    second: {
      db,
      redis: redis({ startSeconds: 25 }),
      web: web(2, { ...postgres, REDIS_PASSWORD: 'old', VISITOR: 'ada' }, afterDb),
    },
    answers: both('release 2, 100 rows, visitor ada'),
    skep: { exit: 0 },
  },
  {
    name: "Redis 7.2 becomes 8.8, whose image lacks the health check's program",
    first: { redis: redis({}, redisCheck), web: patientWeb },
    firstAnswer: 'release 1, visitor ada',
    second: { redis: redis({ version: '8.8' }, redisCheck), web: patientWeb },
    timeoutSeconds: 60,
    answers: both('release 1, visitor ada'),
    skep: { exit: 3, says: /redis-cli: not found/ },
    async checkData({ host, name }) {
      const images = await host.docker.ok(`ps --filter name=${name} --format {{.Names}}`)
      const container = /^.*redis.*$/m.exec(images)?.[0]
      assert.match(await host.docker.ok(`exec ${container} redis-server --version`), /v=8\.8\./)
    },
  },
  {
    name: 'a release splits a column and crashes, and the old one would drop both halves',
    first: { web: web(1, { FITS_TABLES: 1 }, { volumes }) },
    second: { web: web(2, { FITS_TABLES: 1, CRASHES: 1 }, { volumes }) },
    answers: both(undefined),
    skep: { exit: 2, says: /has changed volume \w+_data: 'skep rollback \w+' would start the old image/ },
    async checkData({ host, name }) {
      const query = "import sqlite3; print(*sqlite3.connect('/data/shop.db').execute('select * from users'))"
      const row = await host.docker.run(['run', '--rm', '-v', `${name}_data:/data`, 'python', '-c', query])
      assert.equal(succeeded(row), "(1, 'Ada', 'Lovelace')\n")
    },
  },
  {
    name: 'a release needs 8 s to start, and crashes 2 s later',
    first: { web: web(1, {}, { healthcheck }) },
    second: { web: web(2, { START_SECONDS: 8, CRASH_SECONDS: 2 }, { healthcheck }) },
    timeoutSeconds: 120,
    answers: { Skep: 'release 1', Compose: undefined },
    skep: { exit: 2, says: /previous release/ },
  },
  {
    name: "a release crashes after 2 s, while its node's skepd is frozen for 8 s",
    first: { web: web(1) },
    second: { web: web(2, { CRASH_SECONDS: 2 }) },
    freezeSeconds: 8,
    answers: { Skep: 'release 1', Compose: undefined },
    skep: { exit: 2, says: /previous release/ },
  },
  {
    name: 'web migrates, and then crashes for a while, but the old release refuses the schema',
    first: { db, web: web(1, postgres, { volumes: ['cache:/data'], ...afterDb }) },
    firstAnswer: 'release 1, 100 rows',
    second: { db, web: web(2, { ...postgres, FIRST_CRASHES: 3 }, { volumes: ['cache:/data'], ...afterDb }) },
    answers: both('release 2, 100 rows'),
    skep: { exit: 2, says: /its previous release fails too/ },
  },
]

/** These run one by one, because their times count. */
const quickScenes: readonly Scene[] = [
  {
    name: 'a release without a volume crashes at once',
    first: { web: web(1) },
    second: { web: web(2, { CRASHES: 1 }) },
    answers: { Skep: 'release 1', Compose: undefined },
    skep: { exit: 2, says: /previous release/, maxSecondsDown: 0 },
  },
  {
    name: 'a release changes the owners in its volume, opens its database, and crashes',
    first: { web: web(1, { HAS_NOTES: 1 }, { volumes }) },
    second: { web: web(2, { HAS_NOTES: 1, CRASHES: 1 }, { volumes }) },
    answers: { Skep: 'release 1', Compose: undefined },
    skep: { exit: 2, says: /previous release/, maxSecondsDown: 5 },
  },
]

/** How long the last answer must last, so that a late rollback or another crash would show. */
const settledMs = 6000

describe('beside Compose', { skip: needs('cli', 'engine', 'nftables', 'apt', 'conda') }, () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }])
    await loadImages(cluster)
  })
  after(() => cluster.stop())

  /** Compose uses the engine of host 2. Of Skep's projects, only the one that freezes its node runs there. */
  async function startProject(
    t: TestContext,
    tool: Tool,
    scene: Pick<Scene, 'first' | 'firstAnswer' | 'freezeSeconds'>,
  ) {
    const project = new ShopProject(cluster, tool, tool === 'Compose' || scene.freezeSeconds ? 2 : 1)
    t.after(() => project.remove())
    succeeded(await project.deploy(scene.first))
    await project.settlesOn(scene.firstAnswer ?? 'release 1')
    return project
  }

  async function freezeAtStart(project: ShopProject, seconds: number): Promise<void> {
    await project.settlesOn('release 2')
    const { skepd } = cluster.node(project.host.number)
    skepd.signal('SIGSTOP')
    await wait(seconds * 1000)
    skepd.signal('SIGCONT')
  }

  async function play(t: TestContext, tool: Tool, scene: Scene): Promise<void> {
    const project = await startProject(t, tool, scene)
    const stopMeasuring = project.measureDowntime()
    t.after(stopMeasuring)
    const [{ code, stdout, stderr }] = await Promise.all([
      project.deploy(scene.second, scene.timeoutSeconds),
      tool === 'Skep' && scene.freezeSeconds && freezeAtStart(project, scene.freezeSeconds),
    ])
    const output = stdout + stderr
    if (tool === 'Skep') {
      assert.equal(code, scene.skep.exit, output)
      if (scene.skep.says) assert.match(output, scene.skep.says)
    }
    const answer = scene.answers[tool]
    await project.settlesOn(answer, settledMs)
    const seconds = await stopMeasuring()
    const ending =
      answer === undefined ? 'stays down' : `${seconds.toFixed(1)} s without service, then "${answer}"`
    t.diagnostic(`${tool}: exit ${code}, ${ending}`)
    if (tool === 'Skep') assert.ok(seconds <= (scene.skep.maxSecondsDown ?? Infinity), output)
    await scene.checkData?.(project)
  }

  describe('a slow or broken release', { concurrency: true }, () => {
    for (const scene of slowScenes)
      for (const tool of ['Skep', 'Compose'] as const)
        test(`${scene.name} (${tool})`, (t) => play(t, tool, scene))
  })

  for (const scene of quickScenes)
    for (const tool of ['Skep', 'Compose'] as const)
      test(`${scene.name} (${tool})`, (t) => play(t, tool, scene))

  for (const tool of ['Skep', 'Compose'] as const)
    test(`a running service crashes once (${tool})`, async (t) => {
      const project = await startProject(t, tool, { first: { web: web(1) } })
      await project.settlesOn('release 1', settledMs)
      const stopMeasuring = project.measureDowntime()
      t.after(stopMeasuring)
      await project.visit('/crash')
      await project.settlesOn('release 1', settledMs)
      const seconds = await stopMeasuring()
      t.diagnostic(`${tool}: ${seconds.toFixed(1)} s without service`)
      if (tool === 'Skep') assert.ok(seconds < 3)
    })
})

/** Gives both hosts the same images. `shop:1` and `shop:2` differ in the variable RELEASE. */
async function loadImages({ hosts }: TestCluster): Promise<void> {
  const [{ docker, dir }, second] = [hosts.host(1), hosts.host(2)]
  for (const host of hosts.all) {
    await importAppImage(host.socketPath, 'postgres')
    await host.docker.ok(`load -i ${redisImage('7.2', ['redis-server', 'redis-cli'])}`)
    await host.docker.ok(`load -i ${redisImage('8.8', ['redis-server'])}`)
  }
  await docker.ok(`load -i ${pythonImage()}`)
  // The imports leave their bytecode in the image, which saves each start seconds of CPU time.
  const imports = 'import alembic.command, alembic.config, http.server, psycopg2, sqlite3'
  succeeded(await docker.run(['run', '--name', 'build', 'python', '-c', imports]))
  await docker.ok(`cp ${resolve('test/e2e/deploy/shop-app')} build:/app`)
  for (const release of [1, 2]) {
    const changes = [`ENV RELEASE=${release}`, 'CMD ["/app/shop.py"]', 'EXPOSE 80'].flatMap((one) => [
      '-c',
      one,
    ])
    succeeded(await docker.run(['commit', ...changes, 'build', `shop:${release}`]))
  }
  await docker.ok(`save -o ${join(dir, 'shop.tar')} python shop:1 shop:2`)
  await second.docker.ok(`load -i ${join(dir, 'shop.tar')}`)
}
