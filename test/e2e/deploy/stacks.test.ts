import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { dirname, join } from 'node:path'
import { test } from 'node:test'
import { fileURLToPath } from 'node:url'
import { DockerCli } from '../../lib/clients/docker-cli.js'
import { Dockerd } from '../../lib/engines/dockerd.js'
import { eventually } from '../../lib/eventually.js'
import { needs } from '../../lib/needs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

const stacks = ['guestbook', 'settings', 'rollback', 'agent', 'job', 'three-hosts'] as const
type Stack = (typeof stacks)[number]

const examples = findExamples(dirname(fileURLToPath(import.meta.url)))

function findExamples(from: string): string {
  const directory = join(from, 'examples')
  return existsSync(directory) ? directory : findExamples(dirname(from))
}

interface Task {
  readonly Spec: {
    readonly ContainerSpec: { readonly Env?: string[]; readonly Labels: Record<string, string> }
  }
  readonly Status: { readonly State: string }
}

const lines = (text: string) => text.split('\n').filter((line) => line !== '')

test('the stacks in examples/ work as their comments say', { skip: needs('cli', 'engine') }, async (t) => {
  const dockerd = await Dockerd.start()
  t.after(() => dockerd.stop())
  await dockerd.importBusybox()
  const skepd = await Skepd.start({ engine: dockerd.host, args: ['--hostname', 'here'] })
  const docker = new DockerCli(skepd.host)
  const directory = mkdtempSync(join(tmpdir(), 'skep-stacks-'))
  t.after(async () => {
    docker.dispose()
    rmSync(directory, { recursive: true, force: true })
    await skepd.stop()
  })
  await docker.ok('swarm init --advertise-addr 127.0.0.1 --listen-addr 127.0.0.1:0')

  const deploy = async (stack: Stack, env: Readonly<Record<string, string>> = {}) => {
    const file = join(examples, stack, 'stack.yml')
    const args = ['stack', 'deploy', '--detach=true', '--resolve-image=never', '-c', file, stack]
    const { code, stderr } = await docker.run(args, { env })
    assert.equal(code, 0, stderr)
  }
  /** Waits until the expected tasks (stack and release) run. Uses the API, because each CLI call starts a process. */
  const run = (...expected: string[]) =>
    eventually(`these to run: ${expected.join(', ')}`, async () => {
      const tasks = (await skepd.request('GET', '/tasks')).json() as Task[]
      const found = tasks.flatMap(({ Spec: { ContainerSpec: container }, Status }) => {
        const release = container.Env?.find((variable) => variable.startsWith('RELEASE='))?.slice(8) ?? ''
        return Status.State === 'running'
          ? `${container.Labels['com.docker.stack.namespace']} ${release}`.trimEnd()
          : []
      })
      assert.deepEqual(found.sort(), expected)
      return true
    })
  /** Returns the output of a command in each running container of a service. */
  const inEach = async (service: string, ...command: string[]) => {
    const filter = `label=com.docker.swarm.service.name=${service}`
    const ids = lines(await docker.ok(`ps -q --filter ${filter}`))
    const outputs = ids.map(async (id) => {
      const { code, stdout, stderr } = await docker.run(['exec', id, ...command])
      assert.equal(code, 0, stderr)
      return stdout
    })
    return Promise.all(outputs)
  }
  const shows = (what: string, service: string, command: readonly string[], expected: readonly string[]) =>
    eventually(what, async () => {
      assert.deepEqual((await inEach(service, ...command)).sort(), expected)
      return true
    })
  const page = ['wget', '-qO-', 'http://localhost/']
  const metrics = () => {
    const [command, args] = dockerd.inNetwork('busybox', 'wget', '-qO-', 'http://127.0.0.1:9100/')
    return execFileSync(command, args, { encoding: 'utf8', stdio: ['ignore', 'pipe', 'ignore'] })
  }
  const settings = (replica: number, release: number) =>
    `[app]\nservice = settings_app\nreplica = ${replica}\nnode = here\nrelease = ${release}\n`
  const databaseUrl = ['cat', '/run/secrets/database-url']

  await t.test('the first release', async () => {
    await Promise.all(stacks.map((stack) => deploy(stack)))
    await run(
      'agent 1',
      'guestbook 1',
      'guestbook 1',
      'job',
      'rollback 1',
      'rollback 1',
      'settings 1',
      'settings 1',
      'three-hosts 1',
      'three-hosts 1',
    )
    await shows('the page', 'guestbook_web', page, ['Guest book, release 1\n'])
    const signed = await inEach('guestbook_web', ...page.toSpliced(1, 0, '--post-data', 'Ada'))
    assert.deepEqual(signed, ['Guest book, release 1\nAda\n'])
    await shows(
      'the visits',
      'three-hosts_store',
      ['sh', '-c', 'touch /tmp/visits; wc -l < /tmp/visits'],
      ['0\n'],
    )
    const [visit] = await inEach('three-hosts_web', ...page)
    assert.equal(visit, 'Visit 1: here answers 127.0.0.1\n')
    await shows('the settings', 'settings_app', ['cat', '/etc/app.ini'], [settings(1, 1), settings(2, 1)])
    const url = 'postgres://app:change-me@db/app'
    await shows('the secret', 'settings_app', databaseUrl, [url, url])
    await shows('the checked pages', 'rollback_web', ['cat', '/srv/health'], ['release 1\n', 'release 1\n'])
    const figures = await eventually('the agent', metrics)
    assert.match(
      figures,
      /^agent_info\{node="here",release="1"\} 1\nnode_load1 [\d.]+\nnode_memory\S+ \d+\n$/,
    )
    await shows(
      'the work of the job',
      'job_api',
      [...page.slice(0, 2), 'http://localhost/schema'],
      ['release 1\n'],
    )
  })

  await t.test('networks, as Docker shows them', async () => {
    const names = lines(await docker.ok('network ls --format {{.Name}}'))
    assert.equal(new Set(names).size, names.length)
    assert.match(await docker.ok('network ls'), /guestbook_back +overlay +swarm/)
    const [back] = (await docker.json('network inspect guestbook_back')) as {
      Containers: Record<string, { Name: string; IPv4Address: string }>
    }[]
    const members = Object.values(back?.Containers ?? {})
    assert.deepEqual(members.map(({ Name }) => Name.replace(/\..*/, '')).sort(), [
      'guestbook_db',
      'guestbook_web',
    ])
    const tasks = (await docker.json(
      `inspect ${lines(await docker.ok('service ps -q guestbook_db')).join(' ')}`,
    )) as { NetworksAttachments: { Addresses: string[] }[] }[]
    const address = tasks[0]?.NetworksAttachments[0]?.Addresses[0]
    assert.ok(members.some(({ IPv4Address }) => IPv4Address === address))
    assert.match(
      await docker.fails('run -d --rm --network guestbook_back busybox true'),
      /network guestbook_back not manually attachable/,
    )
  })

  await t.test('the second release, after a restart of the daemon', async () => {
    await skepd.restart()
    writeFileSync(join(directory, 'password'), 'changed')
    // `three-hosts` stays at release 1: two of its tasks wait for other hosts, so an update would never finish.
    const releases: Partial<Record<Stack, string>> = { rollback: 'broken', 'three-hosts': '1' }
    await Promise.all(
      stacks.map((stack) =>
        deploy(stack, {
          RELEASE: releases[stack] ?? '2',
          PASSWORD_FILE: join(directory, 'password'),
        }),
      ),
    )
    await run(
      'agent 2',
      'guestbook 2',
      'guestbook 2',
      'job',
      'rollback 1',
      'rollback 1',
      'settings 2',
      'settings 2',
      'three-hosts 1',
      'three-hosts 1',
    )
    await shows('the new page with the old entry', 'guestbook_web', page, ['Guest book, release 2\nAda\n'])
    await shows('the settings', 'settings_app', ['cat', '/etc/app.ini'], [settings(1, 2), settings(2, 2)])
    const url = 'postgres://app:changed@db/app'
    await shows('the secret', 'settings_app', databaseUrl, [url, url])
    await eventually('the agent', () => metrics().includes('release="2"'))
    await shows('the work of both jobs', 'job_api', ['cat', '/data/schema'], ['release 1\nrelease 2\n'])
    assert.match(
      await docker.ok('stack services job'),
      /job_migrate +replicated job +0\/1 \(1\/1 completed\)/,
    )
    await eventually('the rollback', async () =>
      (await skepd.request('GET', '/services/rollback_web')).text.includes('"rollback_completed"'),
    )
    assert.match(await docker.ok('stack ps --no-trunc rollback'), /dockerexec: unhealthy container/)
    await shows('the checked pages', 'rollback_web', ['cat', '/srv/health'], ['release 1\n', 'release 1\n'])
  })

  await t.test('stack rm leaves the volumes and nothing else', async () => {
    assert.match(await docker.ok(`stack rm ${stacks.join(' ')}`), /Removing network guestbook_back\n/)
    const ofEngine = async () => {
      const networks = (await dockerd.request('GET', '/networks')).json() as { Name: string }[]
      return networks.map(({ Name }) => Name).sort()
    }
    await eventually('the engine to be empty', async () => {
      assert.deepEqual(await ofEngine(), ['bridge', 'host', 'none'])
      assert.equal(await docker.ok('ps -aq'), '')
      return true
    })
    for (const kind of ['service', 'secret', 'config']) assert.equal(await docker.ok(`${kind} ls -q`), '')
    assert.deepEqual(lines(await docker.ok('network ls --filter driver=overlay --format {{.Name}}')), [
      'ingress',
    ])
    assert.deepEqual(lines(await docker.ok('volume ls -q')), ['guestbook_entries', 'job_data'])
  })
})
