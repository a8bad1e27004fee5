import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { KnownEngine } from '../../../../src/worker/engine/index.js'
import { openEngine } from '../../../../src/worker/engine/open.js'
import { silentLog } from '../../../../src/env/log.js'
import { systemEnv } from '../../../../src/env/system.js'

const known: KnownEngine = {
  socketPath: '/nowhere/engine.sock',
  facts: {
    kind: 'docker',
    description: 'Docker of the last boot',
    apiVersion: '1.41',
    minApiVersion: '1.24',
    ownApi: '1.41',
    builderVersion: '1',
    containerRoot: { uid: 0, gid: 0 },
  },
}
const open = (engine: string) =>
  openEngine(systemEnv(silentLog), {
    engine,
    known,
    hostname: 'host',
    labels: [],
    dataRoot: '/nowhere',
    simulated: { cpus: undefined, memoryBytes: undefined },
  })

for (const engine of ['auto', 'unix:///nowhere/engine.sock']) {
  test(`--engine ${engine} waits for the engine that has the tasks`, async () => {
    assert.equal((await open(engine)).description, 'Docker of the last boot')
  })
}
