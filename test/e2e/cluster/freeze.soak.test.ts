// Records the data of a real swarm. `npm run freeze` keeps the result. `sim/cluster/recorded-data` starts from
// its state, and `e2e/backups/recorded-backup` from its backups.
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { join } from 'node:path'
import { test } from 'node:test'
import Database from 'better-sqlite3'
import { latestClusterVersion } from '../../../src/model/cluster/cluster-version.js'
import { defaultLogEntriesForSlowFollowers } from '../../../src/raft/driver-options.js'
import type { ClusterNode } from '../../lib/cluster/cluster.js'
import { recordingOf } from '../../lib/cluster/recorded-swarm.js'
import { eventually } from '../../lib/eventually.js'
import { RecordingLab } from '../../lib/labs/recording-lab.js'
import { needs } from '../../lib/needs.js'
import { findNewestRelease, hasFile } from '../../lib/release/history.js'

const skip = needs('cli', 'engine', 'nftables', 'conda', 'go', 'dnsmasq')

test('records the data of a manager and a worker that were killed', { skip }, async (t) => {
  const target = recordingOf(latestClusterVersion)
  const keeps = process.env['SKEP_TEST_RECORD'] !== undefined
  if (keeps) assertUnreleased(target)
  const lab = new RecordingLab()
  t.after(() => lab.stop())
  await lab.setUp()
  await compactLog(lab.cluster.node(1))
  await lab.deploy(2)
  const schema = readFileSync(target.replace('.tar.gz', '.txt'), 'utf8')
  await lab.record(keeps ? target : join(lab.directory, 'recording.tar.gz'), schema)
})

function assertUnreleased(path: string): void {
  const release = findNewestRelease()
  if (release !== undefined && hasFile(release, path))
    assert.fail(`the release in commit ${release} has ${path}: raise latestClusterVersion instead`)
}

/** Writes so many entries that the manager compacts its log. */
async function compactLog({ skepd }: ClusterNode): Promise<void> {
  for (let count = 0; count < defaultLogEntriesForSlowFollowers + 100; count += 2) {
    const created = await skepd.request('POST', '/configs/create', { body: { Name: 'filler', Data: 'YQ==' } })
    assert.equal(created.status, 201)
    await skepd.request('DELETE', '/configs/filler')
  }
  const database = new Database(join(skepd.dataRoot, 'swarm/raft/manager.db'), { readonly: true })
  await eventually('a snapshot', () => database.prepare('SELECT 1 FROM raft_snapshots').get())
  database.close()
}
