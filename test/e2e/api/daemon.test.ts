import assert from 'node:assert/strict'
import { execFileSync } from 'node:child_process'
import { existsSync, mkdtempSync, readFileSync, readdirSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { createServer } from 'node:net'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { describe, test, type TestContext } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { request } from '../../lib/clients/http-client.js'
import { skepdPath } from '../../lib/cluster/programs.js'
import { Skepd } from '../../lib/cluster/skepd.js'

function temporaryDirectory(t: TestContext): string {
  const directory = mkdtempSync(join(tmpdir(), 'skep-daemon-'))
  t.after(() => rmSync(directory, { recursive: true, force: true }))
  return directory
}

/** Starts a daemon that must fail, and returns its error output. */
async function refusal(args: readonly string[]): Promise<string> {
  try {
    const skepd = await Skepd.start({ args })
    await skepd.stop()
  } catch (error) {
    return `${(error as Error).message}\n${String((error as Error).cause)}`
  }
  throw new Error('the daemon started')
}

describe('the daemon', () => {
  test('serves metrics at --metrics-addr', async (t) => {
    const skepd = await Skepd.start({ args: ['--metrics-addr', '127.0.0.1:0'] })
    t.after(() => skepd.stop())
    const init = { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' }
    assert.equal((await skepd.request('POST', '/swarm/init', { body: init })).status, 200)
    const [, port = ''] = /serving metrics.*port=(\d+)/.exec(skepd.log()) ?? []
    const response = await fetch(`http://127.0.0.1:${port}/metrics`)
    assert.equal(response.headers.get('content-type'), 'text/plain; version=0.0.4; charset=utf-8')
    const page = await response.text()
    assert.match(page, /^swarm_manager_leader 1$/m)
    assert.match(page, /^swarm_raft_transaction_latency_seconds_count [1-9]/m)
    assert.equal((await fetch(`http://127.0.0.1:${port}/info`)).status, 404)
    const statusAs = async (Host: string) =>
      (await request({ host: '127.0.0.1', port: Number(port) }, 'GET', '/metrics', { headers: { Host } }))
        .status
    assert.deepEqual(await Promise.all(['localhost', 'evil.example', 'nas'].map(statusAs)), [200, 403, 403])
  })

  test('writes its pid, opens its socket to the group only, reads a configuration file', async (t) => {
    const directory = temporaryDirectory(t)
    const pidfile = join(directory, 'skepd.pid')
    const config = join(directory, 'skepd.json')
    writeFileSync(
      config,
      JSON.stringify({ labels: ['rack=7'], 'log-format': 'json', hostname: 'configured' }),
    )
    const skepd = await Skepd.start({ args: ['--pidfile', pidfile, '--config-file', config] })
    t.after(() => skepd.stop())
    assert.equal(readFileSync(pidfile, 'utf8'), String(skepd.pid))
    assert.equal(statSync(skepd.socketPath).mode & 0o777, 0o600)
    const info = (await skepd.request('GET', '/info')).json() as { Name: string; Labels: string[] }
    assert.deepEqual([info.Name, info.Labels], ['configured', ['rack=7']])
    const line =
      skepd
        .log()
        .split('\n')
        .find((text) => text.startsWith('{')) ?? ''
    assert.ok('msg' in (JSON.parse(line) as object))
    assert.equal(await skepd.stop(), 0)
    assert.ok(!existsSync(pidfile))
  })

  test('listens on several addresses, and exits with one line if a port is in use', async (t) => {
    const skepd = await Skepd.start({ args: ['--host', 'tcp://127.0.0.1:0'] })
    t.after(() => skepd.stop())
    const port = Number(/tcp:\/\/127\.0\.0\.1:(\d+)/.exec(skepd.log())?.[1])
    assert.equal(await (await fetch(`http://127.0.0.1:${port}/_ping`)).text(), 'OK')
    assert.equal((await skepd.request('GET', '/_ping')).text, 'OK')
    // The Origin check applies only to TCP, because no web page can reach a Unix socket.
    const leave = ['POST', '/swarm/leave?force=1', { headers: { Origin: 'http://evil.example' } }] as const
    assert.equal((await request({ host: '127.0.0.1', port }, ...leave)).status, 403)
    assert.equal((await skepd.request(...leave)).status, 503)
    const taken = createServer().listen(0, '127.0.0.1')
    t.after(() => taken.close())
    await eventually('the listener', () => taken.address() !== null)
    const address = taken.address()
    const takenPort = typeof address === 'object' && address !== null ? address.port : 0
    const said = await refusal(['--host', `tcp://127.0.0.1:${takenPort}`])
    assert.match(
      said,
      new RegExp(`skepd: cannot listen on tcp://127.0.0.1:${takenPort}: the address is already in use`),
    )
    assert.match(said, /exit.*1/)
  })

  test('refuses unknown flags and insecure addresses', async () => {
    assert.match(await refusal(['--zz']), /skepd: unknown flag: --zz/)
    assert.match(
      await refusal(['--host', 'tcp://0.0.0.0:0']),
      /skepd: refusing to listen on tcp:\/\/0\.0\.0\.0:0/,
    )
  })

  test('encrypts what it writes, and logs no secret', async (t) => {
    const skepd = await Skepd.start({ args: ['--debug'] })
    t.after(() => skepd.stop())
    await skepd.request('POST', '/swarm/init', {
      body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
    })
    const marker = 'plain-marker-0815'
    const data = Buffer.from(marker).toString('base64')
    const secret = await skepd.request('POST', '/secrets/create', { body: { Name: 's', Data: data } })
    assert.equal(secret.status, 201)
    const { ID: SecretID } = secret.json() as { ID: string }
    const auth = Buffer.from(JSON.stringify({ username: 'u', password: marker })).toString('base64url')
    const File = { Name: 's', UID: '0', GID: '0', Mode: 292 }
    const service = await skepd.request('POST', '/services/create', {
      headers: { 'X-Registry-Auth': auth },
      body: {
        Name: 'web',
        TaskTemplate: {
          ContainerSpec: {
            Image: 'busybox',

            Secrets: [{ SecretID, SecretName: 's', File }],
          },
        },
      },
    })
    assert.equal(service.status, 201, service.text)
    await eventually('the task to run', async () =>
      (await skepd.request('GET', '/tasks')).text.includes('"State":"running"'),
    )
    await skepd.restart('SIGTERM')
    await eventually('the task to be back', async () =>
      (await skepd.request('GET', '/tasks')).text.includes('"State":"running"'),
    )
    const swarm = join(skepd.dataRoot, 'swarm')
    const files = readdirSync(swarm, { recursive: true, withFileTypes: true }).filter((entry) =>
      entry.isFile(),
    )
    assert.ok(files.some(({ name }) => name.endsWith('.db')))
    for (const file of files) {
      const content = readFileSync(join(file.parentPath, file.name))
      for (const text of [marker, data, auth])
        assert.ok(!content.includes(text), `${file.name} holds ${text}`)
    }
    skepd.signal('SIGUSR1')
    await eventually('the state in the log', () =>
      /state of agent.*running.*\n.*state of raft/.test(skepd.log()),
    )
    assert.doesNotMatch(skepd.log(), /Debugger listening/)
    assert.ok(!skepd.log().includes(marker) && !skepd.log().includes(data))
  })

  test('exits at once after a second signal', async (t) => {
    const skepd = await Skepd.start()
    t.after(() => skepd.stop())
    // Suspend the daemon, so that it receives both signals in the same event-loop turn.
    const { pid } = skepd
    for (const signal of ['SIGSTOP', 'SIGTERM', 'SIGINT', 'SIGCONT']) process.kill(pid, signal)
    await eventually(
      'the end',
      () => !existsSync(`/proc/${pid}`) || /second signal|stopped/.test(skepd.log()),
    )
  })

  test('--version and --help', () => {
    assert.match(
      execFileSync(process.execPath, [skepdPath, '--version'], { encoding: 'utf8' }),
      /^skepd version \d+\.\d+\.\d+/,
    )
    assert.match(
      execFileSync(process.execPath, [skepdPath, '--help'], { encoding: 'utf8' }),
      /--data-root DIR/,
    )
  })
})
