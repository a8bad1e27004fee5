import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually, waitTimeoutMs } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { importNodeImages } from '../../lib/images/node-image.js'

const project = projectFolder(dirname(fileURLToPath(import.meta.url)))

function projectFolder(from: string): string {
  let folder = from
  while (!existsSync(join(folder, 'docker-compose.yml'))) folder = dirname(folder)
  return folder
}

/** Runs a command that must succeed, and returns its stdout. */
function run(
  command: string,
  args: readonly string[],
  env: NodeJS.ProcessEnv = process.env,
): Promise<string> {
  return new Promise((resolve, reject) => {
    const child = spawn(command, args, { env, cwd: project, timeout: waitTimeoutMs })
    let stdout = ''
    let all = ''
    child.stdout.setEncoding('utf8').on('data', (text: string) => {
      stdout += text
      all += text
    })
    child.stderr.setEncoding('utf8').on('data', (text: string) => (all += text))
    child.once('error', reject)
    child.once('close', (code) => {
      if (code === 0) resolve(stdout)
      else reject(new Error(`${command} ${args.join(' ')}: exit ${code}\n${all.slice(-4000)}`))
    })
  })
}

test(
  'docker compose up: three managers and two workers',
  { skip: needs('engine', 'cli', 'compose') },
  async (t) => {
    const dockerd = await Dockerd.start()
    t.after(() => dockerd.stop())
    const tags = { build: 'skep-test-build:latest', runtime: 'skep-test-runtime:latest' }
    await importNodeImages(dockerd, tags, join(project, 'node_modules'))
    const compose = (...args: string[]) =>
      run('docker-compose', ['--project-name', 'skeptest', ...args], {
        ...process.env,
        DOCKER_HOST: dockerd.host,
        // Use Compose's built-in builder, which needs no plugin.
        COMPOSE_DOCKER_CLI_BUILD: '0',
        SKEP_BUILD_IMAGE: tags.build,
        SKEP_RUNTIME_IMAGE: tags.runtime,
      })
    /** Runs the stock CLI against a published port, inside the engine's network namespace. */
    const docker = (port: number, ...args: string[]) =>
      run(...dockerd.inNetwork('docker', '--host', `tcp://127.0.0.1:${port}`, ...args))
    const nodes = async (port: number) =>
      (await docker(port, 'node', 'ls', '--format', '{{.Hostname}} {{.Status}} {{.ManagerStatus}}'))
        .trim()
        .split('\n')
        .map((line) => line.trim().replace(/ (Leader|Reachable)$/, ' manager'))
        .sort()
    const all = [
      'manager1 Ready manager',
      'manager2 Ready manager',
      'manager3 Ready manager',
      'worker1 Ready',
      'worker2 Ready',
    ]
    /** Starts the swarm and waits for it. A failure prints the containers' states and logs, which Compose omits. */
    async function up(): Promise<void> {
      try {
        await compose('up', '-d')
        for (const port of [2371, 2372, 2373]) {
          await eventually(
            `the manager on port ${port} to show all nodes as ready`,
            async () => (await nodes(port)).join() === all.join(),
          )
        }
      } catch (error) {
        const ids = (await compose('ps', '-q')).trim().split('\n')
        const format = '{{.Name}} restarts={{.RestartCount}} {{json .State}}'
        t.diagnostic(await run('docker', ['--host', dockerd.host, 'inspect', '--format', format, ...ids]))
        t.diagnostic(await compose('logs', '--no-color', '--tail', '10'))
        throw error
      }
    }

    await t.test('the image is built', () => compose('build', 'manager1').then(() => undefined))

    await t.test('docker compose up forms one swarm, which every manager shows', up)

    await t.test("it ends with the demo's stack", async () => {
      const id = (await compose('ps', '-q', 'swarm')).trim()
      assert.equal(await run('docker', ['--host', dockerd.host, 'wait', id]), '0\n')
      const services = await docker(2371, 'service', 'ls', '--format', '{{.Name}} {{.Replicas}}')
      assert.equal(services, 'shop_db 1/1\nshop_web 3/3\n')
    })

    await t.test('a service runs', async () => {
      await docker(
        2372,
        'service',
        'create',
        '-d',
        '--name',
        'web',
        '--replicas',
        '5',
        'busybox',
        'sleep',
        '10000',
      )
      await eventually('five tasks', async () => {
        return (await docker(2373, 'service', 'ls', '--format', '{{.Name}} {{.Replicas}}')).includes(
          'web 5/5',
        )
      })
    })

    await t.test('a manager in a new container returns to the same swarm', async () => {
      await compose('rm', '--stop', '--force', 'manager1', 'swarm')
      await up()
      assert.match(await docker(2371, 'service', 'ls', '--format', '{{.Name}}'), /^web$/m)
    })
  },
)
