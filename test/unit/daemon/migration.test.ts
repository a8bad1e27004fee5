import assert from 'node:assert/strict'
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { test, type TestContext } from 'node:test'
import type { MigrationSettings } from '../../../src/migrate/protocol.js'
import type { DaemonConfig } from '../../../src/daemon/config.js'
import { offerMigration } from '../../../src/daemon/migration.js'
import type { Node } from '../../../src/node/node.js'
import type { DockerEngine } from '../../../src/worker/engine/index.js'
import { eventually } from '../../lib/eventually.js'
import { SimulatedEnv } from '../../lib/fakes/simulated-env.js'
import { temporaryDirectory } from '../ca/helpers.js'

/** Replaces systemd's programs with scripts that note the settings of each launch. */
function daemonIn(t: TestContext) {
  const dataRoot = temporaryDirectory(t)
  const launches = join(dataRoot, 'launches')
  const scripts = {
    systemctl: 'echo inactive',
    'systemd-run': `for last; do :; done; echo $last >> ${launches}`,
  }
  for (const [name, line] of Object.entries(scripts))
    writeFileSync(join(dataRoot, name), `#!/bin/sh\n${line}\n`, { mode: 0o700 })
  process.env['PATH'] = dataRoot
  const env = new SimulatedEnv()
  const offer = (hostname: string, state: string, isInSwarmMode: () => Promise<boolean>) =>
    offerMigration(env, { dataRoot, hostname } as DaemonConfig, {
      engine: { isInSwarmMode } as DockerEngine,
      network: undefined,
      node: { status: () => ({ state }) } as Node,
    })
  const launched = () =>
    eventually('a launch', () =>
      readFileSync(launches, 'utf8')
        .trim()
        .split('\n')
        .map((line) => JSON.parse(Buffer.from(line, 'base64url').toString()) as MigrationSettings),
    )
  return { dataRoot, env, offer, launched }
}

const noEngine = () => Promise.reject(new Error('no engine'))

test('only a daemon whose engine is in swarm mode offers a migration, once that engine responds', async (t) => {
  const { dataRoot, env, offer, launched } = daemonIn(t)
  offer('plain engine', 'inactive', () => Promise.resolve(false))
  offer("in Skep's swarm", 'active', () => Promise.resolve(true))
  const stop = offer('stopped', 'inactive', noEngine)
  offer('late', 'inactive', () => (env.monotonicMs() < 5000 ? noEngine() : Promise.resolve(true)))
  stop()
  await env.advanceAsync(5000)
  assert.deepEqual(
    (await launched()).map(({ hostname, directory }) => [hostname, directory]),
    [['late', join(dataRoot, 'migration')]],
  )
  assert.equal(env.nextDueMs(), undefined)
})

test('a daemon continues an unfinished migration without its engine', async (t) => {
  const { dataRoot, offer, launched } = daemonIn(t)
  mkdirSync(join(dataRoot, 'migration'))
  offer('switched', 'active', noEngine)
  assert.equal((await launched()).length, 1)
})
