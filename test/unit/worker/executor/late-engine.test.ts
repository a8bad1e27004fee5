import assert from 'node:assert/strict'
import { once } from 'node:events'
import { mkdtempSync, rmSync } from 'node:fs'
import { createServer } from 'node:http'
import { tmpdir } from 'node:os'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import { unknownEngine } from '../../../../src/worker/engine/docker/facts.js'
import { DockerEngine } from '../../../../src/worker/engine/index.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'
import { DockerExecutor } from '../../../../src/worker/executor/index.js'
import { MemoryDataPath } from '../../../lib/fakes/memory-data-path.js'

async function latePodman(t: TestContext) {
  const dir = mkdtempSync(join(tmpdir(), 'skep-late-'))
  const created: string[] = []
  const podman = createServer(({ method, url = '' }, response) => {
    if (method === 'POST') created.push(url)
    const isVersion = url.endsWith('/version')
    const other = url.includes('/networks') ? [] : {}
    response.end(
      JSON.stringify(isVersion ? { ApiVersion: '1.41', Components: [{ Name: 'Podman Engine' }] } : other),
    )
  }).listen(join(dir, 'engine.sock'))
  await once(podman, 'listening')
  const env = systemEnv(silentLog)
  const engine = DockerEngine.expect(env, unknownEngine(join(dir, 'engine.sock')))
  t.after(async () => {
    await engine.close()
    podman.closeAllConnections()
    podman.close()
    rmSync(dir, { recursive: true })
  })
  const dataPath = new MemoryDataPath()
  const executor = new DockerExecutor(env, engine, {
    hostname: 'host1',
    labels: [],
    genericResources: [],
    dataRoot: dir,
    dataPath,
  })
  return { executor, dataPath, created }
}

test('a Podman that responds late is not given the network driver for Docker', async (t) => {
  const { executor, created } = await latePodman(t)
  assert.equal(await executor.dataPathProblem(new AbortController().signal), undefined)
  assert.deepEqual(created, [])
})

test('a slow engine stays on the data path if it has containers there', async (t) => {
  const { executor, dataPath } = await latePodman(t)
  await assert.rejects(executor.dataPathProblem(AbortSignal.abort()))
  await dataPath.attach({ id: 'e', networkId: 'n', sandbox: '/s', device: 'd', mac: '', addresses: [] })
  assert.equal(await executor.dataPathProblem(AbortSignal.abort()), undefined)
})
