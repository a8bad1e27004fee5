// Plays the life of one project with all three hooks under Compose, and then under Skep on two hosts.
import assert from 'node:assert/strict'
import { writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import type { CliResult } from '../../lib/clients/docker-cli.js'
import { runProgram, skep } from '../../lib/clients/skep-cli.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { eventually } from '../../lib/eventually.js'
import { condaProgram } from '../../lib/images/packages.js'
import { succeeded } from '../../lib/labs/site-bed.js'
import { needs } from '../../lib/needs.js'

type Tool = 'Compose' | 'Skep'

/** Returns a command that appends a line to the journal in the service's volume, and then runs `rest`. */
const note = (line: string, rest = 'true') => ['sh', '-c', `echo ${line} >> /data/journal; ${rest}`]

/** @param fails the hook that exits with 1. */
function web(release: number, fails?: 'pre_start' | 'post_start' | 'pre_stop') {
  const end = (hook: string) => (hook === fails ? 'echo broken >&2; exit 1' : 'true')
  return {
    image: 'busybox',
    command: ['sleep', '100000'],
    stop_signal: 'SIGKILL',
    restart: 'always',
    user: '7',
    environment: { RELEASE: release },
    volumes: ['data:/data'],
    deploy: { update_config: { monitor: '1s' } },
    pre_start: [
      { image: 'tools', command: note('chown $$RELEASE uid $$(id -u)', 'chown 7 /data/journal') },
      { command: note('migrate $$RELEASE $$STEP', end('pre_start')), environment: { STEP: 'up' } },
    ],
    post_start: [{ command: note('started $$RELEASE uid $$(id -u)', end('post_start')) }],
    pre_stop: [{ command: note('stops $$RELEASE uid $$(id -u)', end('pre_stop')), user: '0' }],
  }
}

const prepares = (release: number) => [`chown ${release} uid 0`, `migrate ${release} up`]
const starts = (release: number) => `started ${release} uid 7`
const stops = (release: number) => `stops ${release} uid 0`

describe('hooks', { skip: needs('cli', 'engine', 'nftables', 'conda') }, () => {
  let cluster: TestCluster
  before(async () => {
    cluster = await TestCluster.swarm([{ engine: 'docker' }, { engine: 'docker' }])
    for (const { docker } of cluster.hosts.all) await docker.ok('tag busybox tools')
  })
  after(() => cluster.stop())

  /** All containers with data run on host 2. Skep gets its commands on host 1. */
  function openProject(tool: Tool, name: string) {
    const host = cluster.hosts.host(2)
    const file = join(host.dir, `${name}.yaml`)
    const run = (line: string, ...more: readonly string[]): Promise<CliResult> => {
      const args = ['-f', file, '-p', name, ...line.split(' '), ...more]
      if (tool === 'Skep') return skep(cluster.node(1), args)
      const env = { DOCKER_HOST: host.engineUrl ?? '', DOCKER_CONFIG: host.docker.config }
      return runProgram(condaProgram('docker-compose', '5.5'), args, env)
    }
    let readLines = 0
    return {
      run,
      up: (services: object) => {
        writeFileSync(file, JSON.stringify({ services, volumes: { data: {} } }))
        return run(tool === 'Skep' ? 'deploy' : 'up --wait')
      },
      /** Waits until the journal has grown by as many lines as expected, and compares them. */
      notes: async (...expected: readonly string[]) => {
        const lines = await eventually(`${expected.join(', ')} under ${tool}`, async () => {
          const path = (await host.docker.ok(`volume inspect -f {{.Mountpoint}} ${name}_data`)).trim()
          const added = (await host.exec('cat', `${path}/journal`)).trim().split('\n').slice(readLines)
          return added.length >= expected.length && added
        })
        readLines += lines.length
        assert.deepEqual(lines, expected)
      },
    }
  }

  const setAvailability = (number: number, availability: string) =>
    cluster.node(1).docker.ok(`node update --availability ${availability} ${cluster.node(number).name}`)
  const isHealthy = async () => succeeded(await skep(cluster.node(1), ['status']))

  for (const tool of ['Compose', 'Skep'] as const) {
    test(`through updates, failures and a reboot under ${tool}`, async () => {
      const { run, up, notes } = openProject(tool, tool.toLowerCase())
      /** Marks the lines that docs/reference/hooks.md lists as differences. */
      const onlySkep = (...lines: readonly string[]) => (tool === 'Skep' ? lines : [])
      const fails = ({ code, stdout, stderr }: CliResult) => {
        assert.notEqual(code, 0)
        assert.match(stdout + stderr, tool === 'Skep' ? /broken/ : /hook/)
      }

      // Only the data keeps the later hooks and tasks on host 2.
      await setAvailability(1, 'pause')
      succeeded(await up({ web: web(1) }))
      await setAvailability(1, 'active')
      await notes(...prepares(1), starts(1))
      succeeded(await up({ web: web(1) }))
      await notes()

      succeeded(await run('restart'))
      await notes(stops(1), starts(1))
      succeeded(await run('stop'))
      await notes(stops(1))
      succeeded(await run(tool === 'Skep' ? 'start' : 'up --wait'))
      await notes(...prepares(1), starts(1))

      succeeded(await up({ web: web(2) }))
      await notes(...prepares(2), ...onlySkep(stops(1)), starts(2))

      await cluster.hosts.host(2).reboot()
      await cluster.hosts.host(2).startEngine()
      await cluster.node(2).skepd.restart('SIGKILL')
      await notes(...onlySkep(starts(2)))
      await eventually('a healthy swarm', isHealthy)

      fails(await up({ web: web(3, 'pre_start') }))
      await notes(...prepares(3))
      succeeded(await up({ web: web(4, 'pre_stop') }))
      await notes(...prepares(4), ...onlySkep(stops(2)), starts(4))

      fails(await run('stop'))
      await notes(stops(4))
      succeeded(await run('start'))
      await notes(...onlySkep(...prepares(4), starts(4)))
      fails(await run('down --volumes'))
      await notes(stops(4))
      if (tool === 'Compose') succeeded(await run('kill'))
      succeeded(await up({ web: web(5) }))
      await notes(...prepares(5), starts(5))

      fails(await up({ web: web(6, 'post_start') }))
      const container = await cluster.hosts.host(2).docker.ok(`ps -q --filter name=${tool.toLowerCase()}.web`)
      const release = await cluster.hosts.host(2).docker.ok(`inspect -f {{.Config.Env}} ${container.trim()}`)
      assert.match(release, tool === 'Skep' ? /RELEASE=5/ : /RELEASE=6/)
      succeeded(await run('down --volumes web'))
      assert.equal(await cluster.node(1).docker.ok('service ls -q'), '')
    })
  }

  test("pre_start has its service's anonymous volume, files and network, and a one-off task gets post_start", async () => {
    const { run, up } = openProject('Skep', 'files')
    writeFileSync(join(cluster.hosts.host(2).dir, 'seed.txt'), 'seed\n')
    const idle = { image: 'busybox', command: ['sleep', '100000'], stop_signal: 'SIGKILL' }
    const script = 'ping -c 1 db && cat /seed.txt > /cache/copy'
    succeeded(
      await up({
        db: { ...idle, deploy: { endpoint_mode: 'dnsrr' } },
        web: {
          ...idle,
          depends_on: ['db'],
          volumes: ['/cache', './seed.txt:/seed.txt:ro'],
          pre_start: [{ command: ['sh', '-c', script] }],
          post_start: [{ command: 'touch /tmp/ready' }],
        },
      }),
    )
    assert.equal(succeeded(await run('exec web cat /cache/copy')), 'seed\n')
    assert.match(succeeded(await run('logs web-pre-start-1')), /1 packets received/)
    succeeded(await run('run web sh -c', 'until [ -e /tmp/ready ]; do sleep 0.1; done'))
    succeeded(await run('down --volumes'))
  })

  test('a drain moves a task whose pre_stop hangs, and does not run pre_start', async () => {
    const { run, up } = openProject('Skep', 'drain')
    const { docker } = cluster.node(1)
    const service = {
      ...web(1),
      volumes: [],
      pre_start: [],
      post_start: [{ command: 'touch /tmp/ready', user: 'root' }],
      pre_stop: [{ command: 'sleep 100000' }],
    }
    await setAvailability(1, 'pause')
    succeeded(await up({ web: { ...service, pre_start: [{ command: 'true' }] } }))
    await setAvailability(1, 'active')

    succeeded(await skep(cluster.node(1), ['drain', '--wait', cluster.node(2).name]))
    await eventually('a healthy swarm', isHealthy)
    assert.deepEqual(await cluster.hosts.host(2).containersOf('drain_web'), [])
    assert.match(await docker.ok('service ps --no-trunc drain_web'), /pre_stop did not end within 10s/)
    succeeded(await run('exec web ls /tmp/ready'))
    assert.equal(
      await docker.ok('service ps --format {{.DesiredState}} drain_web-pre-start-1').then(countLines),
      1,
    )

    // A hook that the file no longer has needs no --prune.
    succeeded(await up({ web: { ...service, pre_stop: [] } }))
    assert.equal(await docker.ok('service ls --format {{.Name}}'), 'drain_web\n')
  })
})

const countLines = (text: string) => text.trim().split('\n').length
