import assert from 'node:assert/strict'
import { existsSync, mkdirSync, readFileSync, statSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, describe, test } from 'node:test'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { SkepAsDockerd } from '../../lib/cluster/skep-as-dockerd.js'

const skip = needs('cli', 'engine')

/** The flags with which a typical CI harness starts dockerd. */
const flags = [
  '-D',
  '-s',
  'vfs',
  '--userland-proxy=false',
  '--iptables=false',
  '--label',
  'disk=ssd',
  '--metrics-addr',
  '127.0.0.1:9323',
]

describe("skepd in dockerd's place", { skip }, () => {
  let daemon: SkepAsDockerd
  let docker: DockerCli

  before(async () => {
    daemon = await SkepAsDockerd.create()
    docker = new DockerCli(daemon.host)
    await daemon.start(...flags)
    await daemon.importBusybox()
  })
  after(async () => {
    docker.dispose()
    await daemon.stop()
  })

  const runningIds = async (filter: string) =>
    (await docker.ok(`ps -q --no-trunc --filter ${filter}`)).trim().split('\n').filter(Boolean)
  const runningTask = () =>
    eventually('one running task', async () => {
      const ids = await runningIds('label=com.docker.swarm.service.name=web')
      return ids.length === 1 && ids[0]
    })

  test('flags, pid file, the data root and the log are dockerd’s', async () => {
    assert.match(readFileSync(daemon.pidfile, 'utf8'), /^\d+$/)
    const info = (await daemon.request('GET', '/info')).json() as Record<string, unknown>
    assert.equal(info['DockerRootDir'], daemon.dataRoot)
    assert.equal(info['Driver'], 'vfs')
    assert.deepEqual(info['Labels'], ['disk=ssd'])
    assert.equal(info['Debug'], true)
    assert.ok(existsSync(join(daemon.dataRoot, 'image/vfs')), "the engine's files lie in the data root")
    assert.equal(statSync(join(daemon.dataRoot, 'skep/spawn')).mode & 0o777, 0o700)
    assert.match(daemon.log(), /level=info msg="Loading containers: done\." from=dockerd/)
  })

  test('containers and services run', async () => {
    assert.equal(await docker.ok('run --rm busybox echo hello'), 'hello\n')
    await docker.ok('swarm init --advertise-addr 127.0.0.1')
    await docker.ok('service create --detach --name web --stop-signal SIGKILL busybox sleep 1000')
    await runningTask()
  })

  test('a job that saves the directory of Docker’s swarm finds none, instead of an empty one', () => {
    assert.equal(existsSync(join(daemon.dataRoot, 'swarm')), false)
  })

  test('after kill -9 the engine and its containers stay, and the next start takes them over, with its metrics', async () => {
    const [engine, task] = [daemon.enginePid(), await runningTask()]
    await daemon.end('SIGKILL')
    await daemon.start(...flags)
    assert.match(daemon.log(), /the engine is still running; taking it over/)
    assert.equal(daemon.enginePid(), engine)
    assert.equal(await runningTask(), task)

    const page = await docker.ok('run --rm --network host busybox wget -q -O - 127.0.0.1:9323/metrics')
    assert.match(page, /^engine_daemon_container_actions_seconds_count\{action="start"\} [1-9]/m)
    assert.match(page, /^swarm_manager_services_total 1$/m)
    const names = [...page.matchAll(/^# HELP (\S+)/gm)].map(([, name]) => name)
    assert.equal(new Set(names).size, names.length)
  })

  test('settings that dockerd refuses fail --validate, and stop no engine', async () => {
    const file = join(daemon.dir, 'daemon.json')
    const launchWith = async (settings: object, ...args: string[]) => {
      writeFileSync(file, JSON.stringify(settings))
      const launched = daemon.launch(...flags, '--config-file', file, ...args)
      return `${await launched.exit()} ${launched.log().trimEnd().split('\n').at(-1)}`
    }
    const typo = { 'log-drvier': 'local' }
    const refusal = /^1 dockerd: the engine \S+ refuses its settings: .*log-drvier$/
    assert.equal(await launchWith({ 'log-driver': 'local' }, '--validate'), '0 configuration OK')
    assert.match(await launchWith(typo, '--validate'), refusal)
    assert.match(await launchWith({}, '--validate', '--mtu', 'x'), /^1 .*invalid argument "x" for "--mtu"/)

    const task = await runningTask()
    await daemon.end('SIGKILL')
    assert.match(await launchWith(typo), refusal)
    writeFileSync(file, '{}')
    await daemon.start(...flags, '--config-file', file)
    assert.equal(await runningTask(), task)

    writeFileSync(file, JSON.stringify(typo))
    daemon.reload()
    await eventually('a refused reload', () => /could not reload.*log-drvier/.test(daemon.log()))
  })

  test('a start with other flags restarts the engine that is still running', async () => {
    const engine = daemon.enginePid()
    await daemon.end('SIGKILL')
    await daemon.start(...flags, '--max-concurrent-uploads', '2')
    assert.match(daemon.log(), /the settings of the engine have changed; restarting it/)
    assert.notEqual(daemon.enginePid(), engine)
    await runningTask()
  })

  test('an engine that dies is started again, and its tasks run again', async () => {
    const engine = daemon.enginePid()
    const task = await runningTask()
    // containerd dies with dockerd, and its PID may live on: in a zombie, or in another process.
    writeFileSync(join(daemon.dir, 'exec/containerd/containerd.pid'), '1')
    daemon.kill(engine)
    await eventually('another engine', () => daemon.enginePid() !== engine)
    await eventually('another task', async () => {
      const [id] = await runningIds('label=com.docker.swarm.service.name=web')
      return id !== undefined && id !== task && id
    }).catch((cause: unknown) => {
      throw new Error(`no task runs. The log ends with:\n${daemon.log().slice(-8000)}`, { cause })
    })
    assert.match(daemon.log(), /the engine ended; starting it again/)
  })

  test('a second daemon on the data root is refused, and harms nothing', async () => {
    const second = daemon.launch(
      '--pidfile',
      join(daemon.dir, 'second.pid'),
      '-H',
      `unix://${daemon.dir}/2.sock`,
    )
    assert.equal(await second.exit(), 1)
    assert.match(second.log(), /^dockerd: another skepd \(pid \d+\) already uses the data root [^\n]*\n$/)
    assert.equal(await docker.ok('run --rm busybox echo still'), 'still\n')
  })

  test('SIGTERM stops both gracefully; the next start has the images and the service', async () => {
    const engine = daemon.enginePid()
    const server = 'trap "exit 0" TERM; echo up; while :; do sleep 0.1; done'
    const create = 'service create --detach --name polite --restart-condition on-failure --restart-delay 0s'
    await docker.run([...create.split(' '), 'busybox', 'sh', '-c', server])
    await eventually('its trap', async () => (await docker.ok('service logs --raw polite')) === 'up\n')
    assert.equal(await daemon.end('SIGTERM'), 0)
    assert.ok(!existsSync(daemon.pidfile))
    assert.throws(() => daemon.kill(engine), /No such process/)
    await daemon.start(...flags)
    assert.match(await docker.ok('images'), /busybox/)
    await runningTask()
    await eventually(
      'the server that exited with 0',
      async () => (await runningIds('name=polite')).length === 1,
    )
    await docker.ok('service rm polite')
  })

  test('the daemon exits with the message of an engine that does not start', async () => {
    assert.equal(await daemon.end('SIGTERM'), 0)
    const bad = daemon.launch('--storage-driver', 'nonsense')
    assert.equal(await bad.exit(), 1)
    const last = bad.log().trimEnd().split('\n').at(-1) ?? ''
    assert.match(last, /^dockerd: the engine \S+\/dockerd did not start: .*driver not supported/)
    const mistyped = daemon.launch('--mtu', 'x')
    assert.equal(await mistyped.exit(), 1)
    assert.match(mistyped.log(), /did not start: invalid argument "x" for "--mtu" flag/)
  })

  test("a Docker swarm's own state in the data root is neither read nor destroyed", async () => {
    const state = join(daemon.dataRoot, 'swarm/docker-state.json')
    mkdirSync(join(daemon.dataRoot, 'swarm'), { recursive: true })
    writeFileSync(state, '{}')
    const refused = daemon.launch()
    assert.equal(await refused.exit(), 1)
    assert.match(refused.log(), /this engine belongs to a Docker swarm/)
    assert.equal(readFileSync(state, 'utf8'), '{}')
  })
})
