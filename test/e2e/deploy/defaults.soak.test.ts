// The choices that `skep deploy` makes by itself. Each project also runs under Compose, on the same engine.
import assert from 'node:assert/strict'
import { existsSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { importAppImage } from '../../lib/images/app-images.js'
import { cgroupParent } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { Laptop, laptopFlags } from '../../lib/hosts/laptop.js'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'

const skip = needs('cli', 'engine', 'podman', 'nftables', 'apt', 'conda')
type Tool = 'compose' | 'skep'

/** Starts a swarm of one host. Each tool's project is named after the tool. */
async function startHost(t: TestContext, engine: 'docker' | 'podman') {
  const program = condaProgram('docker-compose', '2.40')
  const cluster = await TestCluster.swarm([{ engine }], { args: laptopFlags })
  t.after(() => cluster.stop())
  const host = cluster.hosts.host(1)
  const laptop = new Laptop(host)
  const compose = `DOCKER_HOST=unix://${host.socketPath} ${program} -p compose`
  const container = (tool: Tool, key: string) =>
    eventually(
      `${key} to run`,
      async () => (await host.docker.ok(`ps -q -f name=${tool}.${key}`)).trim() || false,
    )
  return {
    host,
    laptop,
    compose,
    container,
    skepd: cluster.node(1).skepd,
    inside: async (tool: Tool, key: string, line: string) =>
      (await host.docker.ok(`exec ${await container(tool, key)} ${line}`)).trim(),
    /** @returns all output. */
    up: async (tool: Tool, services: object, code = 0) => {
      laptop.write('compose.yaml', JSON.stringify({ services, volumes: { data: {} } }))
      const result = await laptop.run(tool === 'skep' ? 'skep deploy skep' : `${compose} up -d`)
      assert.equal(result.code, code, result.stdout + result.stderr)
      return result.stdout + result.stderr
    },
  }
}

const shell = (script: string) => ({
  image: 'busybox',
  pull_policy: 'never',
  command: ['sh', '-c', script.replaceAll('$', () => '$$')],
  stop_signal: 'SIGKILL',
})

/** A server that takes this much memory, and then listens. */
const server = (megabytes: number) =>
  shell(`mkfifo /f; (head -c1 /f; httpd -h /etc) & exec dd if=/dev/zero bs=${megabytes}M 1<>/f`)

test('an update overlaps only for clients, and within the memory', { skip }, async (t) => {
  const { host, laptop, compose, container, inside, up } = await startHost(t, 'docker')
  const limit = (megabytes: number) => {
    const v1 = join('/sys/fs/cgroup/memory', cgroupParent(host.dir), 'memory.limit_in_bytes')
    const v2 = join('/sys/fs/cgroup', cgroupParent(host.dir), 'memory.max')
    writeFileSync(existsSync(v1) ? v1 : v2, `${megabytes}M`)
  }
  const project = (VERSION: number, deploy = {}) => ({
    db: { ...server(400), volumes: ['data:/data'] },
    app: { ...server(300), environment: { VERSION }, deploy },
    worker: { ...shell('sleep 1d'), environment: { VERSION }, healthcheck: { test: 'true', interval: '2s' } },
    client: { ...shell('sleep 1d'), depends_on: ['app', 'worker'] },
    // It fails if another copy of it answers on the port for metrics.
    bot: {
      ...shell('! wget -Y off -T 1 -qO- bot:9090/hostname && httpd -f -p 9090 -h /etc'),
      environment: { VERSION },
    },
  })
  const lacksMemory = /skep_app: the old task stopped first, because node-1 lacks the memory .* 30\d/

  for (const tool of ['compose', 'skep'] as const) {
    await t.test(`${tool} spares the database in 850 MB`, async () => {
      await up(tool, project(0))
      limit(850)
      const db = await container(tool, 'db')
      for (const version of [1, 2, 3]) {
        const output = await up(tool, project(version))
        if (tool === 'skep') assert.match(output, lacksMemory)
        await eventually('the app to answer', () => inside(tool, 'db', 'wget -Y off -qO- app/hostname'))
        assert.equal(await container(tool, 'db'), db)
      }
      if (tool === 'compose') await laptop.ok(`${compose} down`)
    })
  }

  await t.test('so does a rollback', async () => {
    assert.match(await laptop.ok('skep rollback skep --to 1'), lacksMemory)
  })

  await t.test('with enough memory, no request fails, and only the worker stops first', async () => {
    limit(1200)
    const client = 'while sleep 0.1; do wget -Y off -qO- app/hostname || echo failed; done >/answers'
    await host.docker.run(['exec', '-d', await container('skep', 'db'), 'sh', '-c', client])
    assert.deepEqual((await up('skep', project(4))).match(/.*stopped first.*/g), [
      '* skep_worker: the old task stopped first, because it accepts no connections',
    ])
    assert.match(await inside('skep', 'db', 'sort -u /answers'), /^\w{12}\n\w{12}$/)
  })

  await t.test("the file's order wins, and the database's death is reported", async () => {
    limit(850)
    const output = await up('skep', project(5, { update_config: { order: 'start-first' } }), 2)
    assert.match(output, /! skep_db: a task died during this deployment: .*out of memory/)
  })
})

for (const engine of ['docker', 'podman'] as const) {
  test(`scripts end, PostgreSQL returns, and a broker keeps its name on ${engine}`, { skip }, async (t) => {
    const { host, laptop, skepd, container, inside, up } = await startHost(t, engine)
    await importAppImage(host.socketPath, 'postgres')
    const volumes = ['data:/data']
    const project = {
      db: { image: 'postgres', pull_policy: 'never', environment: { POSTGRES_PASSWORD: 'secret' } },
      seed: { ...shell('echo seed >>/data/runs'), volumes },
      init: { ...shell('echo init >>/data/runs'), volumes, restart: 'no' },
      broker: { ...shell('mkdir -p /data/nodes/$(hostname); httpd -f -h /etc'), volumes, restart: 'always' },
    }
    const tools: readonly Tool[] = engine === 'podman' ? ['skep'] : ['compose', 'skep']
    const check = async (runs: string) => {
      await eventually('PostgreSQL', () => inside('skep', 'db', 'pg_isready -h 127.0.0.1'))
      await eventually('a green status', () => laptop.ok('skep status skep'))
      for (const tool of tools) {
        const name = await inside(tool, 'broker', 'hostname')
        assert.equal(await inside(tool, 'broker', 'ls /data/nodes'), name, tool)
        assert.equal(await inside(tool, 'broker', 'sort /data/runs'), runs, tool)
        for (const key of tool === 'skep' ? ['broker', 'db'] : [])
          assert.equal(await inside(tool, key, `wget -Y off -qO- ${name}/hostname`), name)
      }
    }
    const deploy = async () => {
      for (const tool of tools) await up(tool, project)
    }
    const events = {
      'the first deployment': deploy,
      'docker stop': async () => host.docker.ok(`stop ${await container('skep', 'db')}`),
      'docker stop while skepd is down': async () => {
        await skepd.kill()
        await host.docker.ok(`stop ${await container('skep', 'db')}`)
        await skepd.restart()
      },
      'a restart of the engine': () => host.restartEngine(),
      'a reboot': async () => {
        await skepd.kill()
        await host.killEngine('SIGTERM')
        await host.reboot()
        await host.exec('mkdir', laptop.directory)
        await host.startEngine()
        await skepd.restart()
      },
    }
    for (const [name, event] of Object.entries(events))
      await t.test(`after ${name}`, () => event().then(() => check('init\nseed')))
    await t.test('the next deployment runs the scripts again', () =>
      deploy().then(() => check('init\ninit\nseed\nseed')),
    )
  })
}
