import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { existsSync, mkdirSync, readFileSync, symlinkSync } from 'node:fs'
import { dirname, join } from 'node:path'
import { fileURLToPath } from 'node:url'
import { test } from 'node:test'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually, waitTimeoutMs } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { condaProgram } from '../../lib/images/packages.js'
import { unpackDebian } from '../../lib/images/debian-packages.js'
import { importNodeImages } from '../../lib/images/node-image.js'

const project = projectDirectory(dirname(fileURLToPath(import.meta.url)))

function projectDirectory(from: string): string {
  let directory = from
  while (!existsSync(join(directory, 'docker-compose.yml'))) directory = dirname(directory)
  return directory
}

/** Gives the docker CLI the plugins of a usual installation. @returns `directory`, for `DOCKER_CONFIG`. */
function installPlugins(directory: string): string {
  const plugins = join(directory, 'cli-plugins')
  const buildx = unpackDebian('buildx', { suite: 'sid', packages: ['iptables'], alone: ['docker-buildx'] })
  mkdirSync(plugins, { recursive: true })
  symlinkSync(join(buildx, 'usr/libexec/docker/cli-plugins/docker-buildx'), join(plugins, 'docker-buildx'))
  symlinkSync(condaProgram('docker-compose', '2.40'), join(plugins, 'docker-compose'))
  return directory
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
  { skip: needs('engine', 'cli', 'conda') },
  async (t) => {
    const dockerd = await Dockerd.start({
      args: ['--feature', 'containerd-snapshotter=true'],
    })
    t.after(() => dockerd.stop())
    const tags = { build: 'skep-test-build:latest', runtime: 'skep-test-runtime:latest' }
    await importNodeImages(dockerd, tags, join(project, 'node_modules'))
    const env = {
      ...process.env,
      DOCKER_HOST: dockerd.host,
      DOCKER_CONFIG: installPlugins(join(dockerd.dir, 'cli')),
      SKEP_BUILD_IMAGE: tags.build,
      SKEP_RUNTIME_IMAGE: tags.runtime,
    }
    const compose = (...args: string[]) => run('docker', ['compose', ...args], env)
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
    /** Waits for the swarm. A failure prints the containers' states and logs, which Compose omits. */
    async function awaitSwarm(): Promise<void> {
      try {
        for (const port of [2371, 2372, 2373]) {
          await eventually(
            `the manager on port ${port} to show all nodes as ready`,
            async () => (await nodes(port)).join() === all.join(),
          )
        }
      } catch (error) {
        const ids = (await compose('ps', '-aq')).trim().split('\n')
        const format = '{{.Name}} restarts={{.RestartCount}} {{json .State}}'
        t.diagnostic(await run('docker', ['--host', dockerd.host, 'inspect', '--format', format, ...ids]))
        t.diagnostic(await compose('logs', '--no-color', '--tail', '10'))
        throw error
      }
    }

    await t.test(
      "the README's command builds the image once, pulls nothing, and forms one swarm",
      async () => {
        const [, command = ''] =
          /If you prefer containers, `(.+?)`/.exec(readFileSync('README.md', 'utf8')) ?? []
        const up = spawn('sh', ['-c', `exec ${command} 2>&1`], { env, cwd: project })
        t.after(() => up.kill('SIGKILL'))
        let output = ''
        up.stdout.setEncoding('utf8').on('data', (text: string) => (output += text))
        await eventually('Compose to attach', () => output.includes('Attaching to') || up.exitCode !== null)
        assert.equal(up.exitCode, null, output)
        assert.doesNotMatch(output, /Pulling/)
        assert.equal(output.match(/naming to \S+skep:latest.* done/g)?.length, 1, output)
        await awaitSwarm()
      },
    )

    await t.test("it ends with the demo's stack", async () => {
      const id = (await compose('ps', '-aq', 'swarm')).trim()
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
      await compose('up', '-d')
      await awaitSwarm()
      assert.match(await docker(2371, 'service', 'ls', '--format', '{{.Name}}'), /^web$/m)
    })
  },
)
