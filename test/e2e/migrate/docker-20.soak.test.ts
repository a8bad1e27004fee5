// Repeats the parts of `docker-28` that read Docker's files or depend on its API, on the smallest swarm.
import assert from 'node:assert/strict'
import { after, before, suite, test } from 'node:test'
import { needs } from '../../lib/needs.js'
import { MigrationLab, migrationNeeds } from '../../lib/labs/migration-lab.js'
import {
  addHardCases,
  assertNoSecretsOnDisk,
  assertRollback,
  assertSlowShutdown,
  assertStandaloneReturn,
  assertSwitch,
  assertUndo,
  gatewayBridges,
} from './round-trip.js'

suite('a swarm of Docker 20.10 with one manager', { skip: needs(...migrationNeeds) }, () => {
  let lab: MigrationLab
  let bridges: readonly string[] = []

  before(async () => {
    lab = await MigrationLab.create({ docker: '20.10', managers: 1, workers: 1 })
    bridges = await gatewayBridges(lab)
    await addHardCases(lab)
    await lab.install()
  })
  after(() => lab?.stop())

  test('the switch keeps all objects and all data, and restarts each task once', async () => {
    await assertSwitch(lab)
    await assertSlowShutdown(lab)
  })

  test('standalone containers return, with their networks', () => assertStandaloneReturn(lab))

  test('no file of Skep shows a secret or an unprotected key', () => assertNoSecretsOnDisk(lab))

  test('--undo returns to Docker with all data and containers, despite a stale endpoint', async () => {
    // Docker leaves one by chance, or if it cannot write its database while it removes a container.
    await lab.worker.run(`docker run -d --name stale --network docker_gwbridge busybox sleep 1000000
database=/var/lib/docker/network/files/local-kv.db
mount --bind -o ro $database $database
docker rm -f stale
umount $database`)
    assert.match(await lab.worker.run('docker network inspect docker_gwbridge'), /"Name": "stale"/)
    await assertUndo(lab, bridges)
  })

  test('after --undo, a rollback leads to the version before the last update', () => assertRollback(lab))
})
