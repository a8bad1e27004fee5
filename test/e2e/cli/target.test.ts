import assert from 'node:assert/strict'
import { execFileSync, spawnSync } from 'node:child_process'
import { existsSync, mkdtempSync, rmSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { after, before, test } from 'node:test'
import { createContext } from '../../../src/client/contexts.js'
import { hasSkepd } from '../../../src/client/endpoint.js'
import { dockerSocket } from '../../../src/model/services/docker-socket.js'
import { TestCluster } from '../../lib/cluster/cluster.js'
import { skepPath } from '../../lib/cluster/programs.js'

const DOCKER_CONFIG = mkdtempSync(join(tmpdir(), 'skep-target-'))
let cluster: TestCluster
let host: string

before(async () => {
  cluster = await TestCluster.swarm(1)
  host = cluster.node(1).skepd.host
  createContext('staging', host, { DOCKER_CONFIG })
})
after(async () => {
  await cluster.stop()
  rmSync(DOCKER_CONFIG, { recursive: true })
})

const run = (line: string, env: object = { DOCKER_HOST: 'unix:///production.sock' }) =>
  spawnSync(process.execPath, [skepPath, ...line.split(' ')], {
    encoding: 'utf8',
    env: { DOCKER_CONFIG, ...env },
  })

test('--context overrides the environment, and only a change names its swarm', () => {
  assert.equal(run('label a=b --context staging').stderr, `Swarm: staging (${host})\n`)
  const { stdout, stderr } = run('--context staging label')
  assert.match(stdout, /^a=b$/m)
  assert.equal(stderr, '')
  assert.equal(run('--context=staging volume ls').stderr, '')
  assert.equal(run(`-H ${host} label --rm a`).stderr, `Swarm: ${host}\n`)
})

test('--host overrides DOCKER_HOST and DOCKER_CONTEXT', () => {
  const listed = run(`ls --host ${host}`, { DOCKER_HOST: 'unix:///production.sock', DOCKER_CONTEXT: 'gone' })
  assert.equal(listed.status, 0, listed.stderr)
})

test('an unclear target is refused', () => {
  assert.match(run(`status -H ${host} --context staging`).stderr, /cannot be used with/)
  assert.match(run('status --host=').stderr, /must not be empty/)
  assert.match(run('--context staging completion bash').stderr, /unknown option '--context'/)
  assert.match(run('host add --yes new').stderr, /Cannot connect to the daemon at unix:...production/)
})

const hasLocalDaemon = hasSkepd({}) || existsSync(dockerSocket)

test(
  'a machine without a swarm learns how to get one',
  { skip: hasLocalDaemon && 'a daemon runs here' },
  () => {
    assert.match(
      run('status', { DOCKER_CONFIG: join(DOCKER_CONFIG, 'none') }).stderr,
      /ENOENT.* --context, or set one up with `skep host add`/,
    )
    assert.doesNotMatch(run('status').stderr, /host add/)
  },
)

test('a remedy leads to the swarm of the command', () => {
  assert.match(
    run('logs web', { DOCKER_CONTEXT: 'staging' }).stderr,
    /'skep --context staging ps' and 'skep --context staging volume ls'/,
  )
  assert.match(run(`status --acknowledge 1 -H ${host}`).stderr, /'skep -H unix:\S+ status' lists/)
  assert.match(run('events --context staging').stderr, /'docker --context staging events'/)
})

test("a command in a user's text gets no flags", () => {
  const label = "note=ask 'docker service ls' first"
  execFileSync(process.execPath, [skepPath, '-H', host, 'label', label], { stdio: 'ignore' })
  const { stdout } = run('--context staging label')
  assert.ok(stdout.split('\n').includes(label), stdout)
})
