import assert from 'node:assert/strict'
import { createHash } from 'node:crypto'
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test } from 'node:test'
import {
  findEngineSockets,
  chooseEngine,
  followDockerSocket,
  readEngineOfTasks,
  writeEngineOfTasks,
} from '../../../src/daemon/known-engine.js'
import { unknownEngine } from '../../../src/worker/engine/docker/facts.js'
import { openEngine } from '../../../src/worker/engine/index.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'

test('skepd follows dockerd when "skep socket" moves its socket, and never dials itself', () => {
  const auto = (path: string) => ({ engine: 'auto', known: { ...unknownEngine(''), socketPath: path } })
  const [usual, moved] = [auto('/var/run/docker.sock'), auto('/run/skep-engine.sock')]
  assert.deepEqual(followDockerSocket(usual, true), moved)
  assert.deepEqual(followDockerSocket(moved, false), usual)
  assert.deepEqual(followDockerSocket(auto('/run/podman.sock'), true), auto('/run/podman.sock'))
  for (const engine of ['auto', 'unix:///run/docker.sock']) {
    assert.deepEqual(followDockerSocket({ engine }, true), { engine: 'unix:///run/skep-engine.sock' })
    assert.deepEqual(followDockerSocket({ engine }, false), { engine })
  }
})

test('a node that started on the simulated engine stays on it, and logs how to switch', async (t) => {
  const dataRoot = mkdtempSync(join(tmpdir(), 'skep-known-'))
  t.after(() => rmSync(dataRoot, { recursive: true }))
  const said: string[] = []
  const log = { ...new SimulatedEnv().log, warn: (_fields: object, text: string) => void said.push(text) }
  const env = new SimulatedEnv(1, { log })
  const simulated = { cpus: 1, memoryBytes: 1 }
  const engine = await openEngine(env, {
    engine: 'simulated',
    hostname: 'h',
    labels: [],
    dataRoot,
    simulated,
  })
  t.after(() => engine.close())
  await writeEngineOfTasks(dataRoot, engine)
  const known = await readEngineOfTasks(env, dataRoot)

  const socket = join(dataRoot, 'docker.sock')
  assert.deepEqual(chooseEngine(env, 'auto', known, { sockets: [] }), { engine: 'simulated' })
  assert.deepEqual(said, [])
  assert.deepEqual(chooseEngine(env, 'auto', known, { sockets: [socket] }), { engine: 'simulated' })
  assert.match(said.join(), new RegExp(`stay on the simulated engine.*skepd with --engine unix://${socket}`))
  assert.deepEqual(chooseEngine(env, `unix://${socket}`, known), { engine: `unix://${socket}` })
  assert.deepEqual(chooseEngine(env, 'auto', known, { isService: true }), { engine: 'auto' })
})

test("the engine of the user's Docker context comes first, unless it is skepd itself or does not run", (t) => {
  const config = mkdtempSync(join(tmpdir(), 'skep-context-'))
  t.after(() => rmSync(config, { recursive: true }))
  const [colima, usual] = ['/home/ann/.colima/default/docker.sock', '/var/run/docker.sock']
  const directory = join(config, 'contexts/meta', createHash('sha256').update('colima').digest('hex'))
  mkdirSync(directory, { recursive: true })
  writeFileSync(
    join(directory, 'meta.json'),
    JSON.stringify({ Endpoints: { docker: { Host: `unix://${colima}` } } }),
  )
  writeFileSync(join(config, 'config.json'), '{"currentContext":"colima"}')
  const said: string[] = []
  const log = { ...new SimulatedEnv().log, warn: (_fields: object, text: string) => void said.push(text) }
  const found = (variables: object, own: readonly string[] = [], isService = false) =>
    findEngineSockets(new SimulatedEnv(1, { log }), own, {
      environment: { DOCKER_CONFIG: config, ...variables },
      isService,
      exists: (path) => [colima, usual, '/run/user/1/docker.sock'].includes(String(path)),
    })
  assert.deepEqual(found({}), [colima, usual])
  assert.deepEqual(found({}, [colima]), [usual])
  assert.deepEqual(found({}, [], true), [usual])
  assert.deepEqual(found({ DOCKER_HOST: 'tcp://127.0.0.1:2375' }), [usual])
  assert.deepEqual(found({ DOCKER_CONTEXT: 'default', XDG_RUNTIME_DIR: '/run/user/1' }), [
    usual,
    '/run/user/1/docker.sock',
  ])
  assert.deepEqual(said, [])
  assert.deepEqual(found({ DOCKER_HOST: 'unix:///stopped.sock' }), [usual])
  assert.deepEqual(found({ DOCKER_CONTEXT: 'gone' }), [usual])
  assert.match(said.join('\n'), /context does not run.*\ncannot read Docker's context/)
})
