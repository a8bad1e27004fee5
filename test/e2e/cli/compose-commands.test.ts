import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { eventually } from '../../lib/eventually.js'
import { skepPath } from '../../lib/cluster/programs.js'
import { skep } from '../../lib/clients/skep-cli.js'
import { Skepd } from '../../lib/cluster/skepd.js'

// `daily-work` has real containers.

const composeFile = `
name: shop
services:
  web:
    image: busybox
    labels: { skep.sim.log: hello@200ms }
    environment: { URL: 'db://app:{{secret "db"}}@db' }
    secrets: [db]
    volumes: [data:/data]
  pair:
    image: busybox
    labels: { skep.sim.log: tick@200ms }
    deploy: { replicas: 2 }
  crash:
    image: busybox
    tty: true
    labels: { skep.sim.log: boom@100ms, skep.sim.exit: 3@500ms }
    deploy: { restart_policy: { delay: 10ms } }
secrets: { db: { file: password } }
volumes: { data: }
`

let skepd: Skepd
let COMPOSE_FILE: string
const run = (...args: string[]) => skep({ skepd }, args, { COMPOSE_FILE })
const get = async (path: string) => (await skepd.request('GET', path)).text

before(async () => {
  skepd = await Skepd.start()
  await skepd.request('POST', '/swarm/init', {
    body: { ListenAddr: '127.0.0.1:0', AdvertiseAddr: '127.0.0.1' },
  })
  mkdirSync(join(skepd.dir, 'shop'))
  COMPOSE_FILE = join(skepd.dir, 'shop/compose.yaml')
  writeFileSync(COMPOSE_FILE, composeFile)
  writeFileSync(join(skepd.dir, 'shop/password'), 'sesame\n')
  const { code, stderr } = await run('deploy', '--detach')
  assert.equal(code, 0, stderr)
})
after(() => skepd.stop())

test('skep run returns the exit code, and leaves neither a job nor a record', async () => {
  const { code, stderr } = await run('run', '--no-deps', '-it', '-e', 'A=1', 'web', 'sh', '-c', 'exit 7')
  assert.equal(code, 7, stderr)
  for (const path of ['/services', '/skep/v1/volumes', '/skep/v1/service-data'])
    assert.doesNotMatch(await get(path), /-run-/)
})

test('skep run reads --entrypoint and --env as Compose does, and says when it has only the log', async () => {
  const { code, stderr } = await run('run', '-e', 'A={{.x}}', '--entrypoint', "sh -c 'exit 7'", 'web')
  assert.equal(code, 7, stderr)
  assert.match(stderr, /^! cannot attach to the task: .* no exact copy/m)
})

// This precedes the second deployment, which gives the crashing service a fresh start.
test('skep status shows the first failure, and skep logs the whole project in order', async () => {
  await eventually('the kept lines', async () =>
    (await get('/skep/v1/status?name=shop')).includes('"lastLines":["boom'),
  )
  assert.match(
    (await run('status', 'crash')).stdout,
    /^shop_crash first failed .* ago: .*\(3\)\n {2}\| boom/m,
  )
  const { stdout, stderr, code } = await run('logs', '-t', '--since', '1h')
  assert.deepEqual([code, stderr], [0, ''])
  assert.match(stdout, /^shop_web\.1 {3}\| \S+ hello/m)
  assert.match(stdout, /^shop_crash\.1 \| \S+ boom/m)
  const times = [...(stdout.match(/(?<=\| )\S+/g) ?? [])]
  assert.deepEqual(times, times.toSorted())
})

test('a one-off task concerns neither the status nor a deployment, and Ctrl+C removes it', async (t) => {
  const child = spawn(process.execPath, [skepPath, 'run', '-H', skepd.host, 'shop_web', 'top'], {
    stdio: ['ignore', 'pipe', 'pipe'],
  })
  t.after(() => child.kill())
  const exited = once(child, 'exit')
  await Promise.race([once(child.stdout, 'data'), exited])
  const { problems } = JSON.parse(await get('/skep/v1/status')) as { problems: unknown }
  const deployed = await run('deploy', '--detach', '--prune')
  const history = await get('/skep/v1/stacks/shop/specs')
  child.kill('SIGINT')
  assert.deepEqual(await exited, [130, null])
  assert.equal(deployed.code, 0, deployed.stderr)
  assert.doesNotMatch(JSON.stringify(problems) + history + (await get('/services')), /-run-/)
})

test('docker inspect hides a variable with a secret', async () => {
  const [{ Id }] = JSON.parse(await get('/containers/json?filters={"name":["shop_web.1"]}')) as [
    { Id: string },
  ]
  assert.match(await get(`/containers/${Id}/json`), /"URL=\(hidden\)"/)
})

test('skep logs takes one replica, and an end', async () => {
  const linesOf = async (...args: string[]) => (await run('logs', '-t', ...args)).stdout.trim().split('\n')
  const lines = await eventually('some lines', async () => {
    const all = await linesOf('--index=2', 'pair')
    return all.length > 3 && all
  })
  for (const line of lines) assert.match(line, /^shop_pair\.2 \|/)
  const until = lines[2]?.split(' ')[2] ?? ''
  assert.deepEqual(
    await linesOf('--index=2', 'pair', '--until', until),
    lines.slice(
      0,
      lines.findIndex((line) => line.includes(until)),
    ),
  )
  const [sinceUnix] = await linesOf('--index=2', 'pair', '--since', String((Date.parse(until) - 1) / 1000))
  assert.equal(sinceUnix, lines[2])
  assert.match((await run('logs', '--since', String(Date.now()), 'pair')).stderr, /It must be like 24h/)
  assert.match((await run('logs', '--index=3', 'pair')).stderr, /shop_pair has no replica 3/)
})

test('a mistyped node or stack gets a suggestion, and a finished move is no error', async () => {
  const [
    {
      Description: { Hostname },
    },
  ] = JSON.parse(await get('/nodes')) as [{ Description: { Hostname: string } }]
  for (const words of [['drain'], ['volume', 'move', 'data'], ['volume', 'use', 'data']]) {
    const { stderr } = await run(...words, `${Hostname}x`)
    assert.ok(stderr.includes(`Did you mean ${Hostname}?`), stderr)
  }
  const { code, stderr } = await run('volume', 'move', 'shop', Hostname)
  assert.deepEqual([code, stderr], [0, `All data of shop is already on ${Hostname}.\n`])
  assert.match(
    (await run('user', 'grant', 'shopp', 'port=80')).stderr,
    /no service and no user.* Did you mean shop\?/,
  )
  assert.equal((await run('user', 'grant', 'shop', 'port=80')).stderr, '')
})
