import assert from 'node:assert/strict'
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { mkdirSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { eventually } from '../lib/eventually.js'
import { skepPath } from '../lib/programs.js'
import { skep } from '../lib/skep-cli.js'
import { Skepd } from '../lib/skepd.js'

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
  const { code, stderr } = await run('run', 'web', '-e', 'A=1', 'sh', '-c', 'exit 7')
  assert.equal(code, 7, stderr)
  for (const path of ['/services', '/skep/v1/volumes', '/skep/v1/service-data'])
    assert.doesNotMatch(await get(path), /-run-/)
})

// This precedes the second deployment, which gives the crashing service a fresh start.
test('skep status shows the first failure, and skep logs the whole project in order', async () => {
  await eventually('the kept lines', async () =>
    (await get('/skep/v1/status?name=shop')).includes('"lastLines":["boom'),
  )
  assert.match((await run('status', 'crash')).stdout, /^shop_crash first failed at .*\(3\)\n {2}\| boom/m)
  const { stdout, stderr, code } = await run('logs', '-t', '--since', '1h')
  assert.deepEqual([code, stderr], [0, ''])
  assert.match(stdout, /^shop_web\.1 {3}\| \S+ hello/m)
  assert.match(stdout, /^shop_crash\.1 \| \S+ boom/m)
  const times = [...(stdout.match(/(?<=\| )\S+/g) ?? [])]
  assert.deepEqual(times, times.toSorted())
})

test('a one-off task concerns neither the status nor a deployment, and Ctrl+C removes it', async (t) => {
  const child = spawn(process.execPath, [skepPath, 'run', '-H', skepd.host, 'shop_web', 'top'])
  t.after(() => child.kill())
  const exited = once(child, 'exit')
  await Promise.race([once(child.stdout, 'data'), exited])
  const { problems } = JSON.parse(await get('/skep/v1/status')) as { problems: unknown }
  const deployed = await run('deploy', '--detach', '--prune')
  const history = await get('/skep/v1/stacks/shop/history')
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
