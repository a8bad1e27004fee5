import assert from 'node:assert/strict'
import { test } from 'node:test'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'
import { backupMetrics } from '../../../../src/features/backups/metrics.js'
import { aCluster } from '../../../lib/fakes/builders.js'
import { page } from '../../daemon/metrics/page.js'

test('a backup shows its last success, and that it has failed since', async () => {
  const cluster = aCluster({ backupTarget: { url: '/backups', credentials: '', key: '', image: '' } })
  const job = {
    id: '(swarm)',
    version: 1,
    createdAtMs: 0,
    updatedAtMs: 0,
    scheduledAfterMs: 0,
    repository: 'swarm',
    volumes: [],
    last: { atMs: 3000, bytes: 1 },
    failure: { error: 'the bucket is full', count: 1 },
  }
  const text = await page(
    ({ store }) =>
      store.restore(2, [
        { table: 'clusters', object: cluster },
        { table: 'backups', object: job },
      ]),
    { parts: [backupsOnManager], collectors: [backupMetrics] },
  )
  assert.deepEqual(text.match(/^skep_(backup.*"\(swarm|problems.*backup).*/gm)?.toSorted(), [
    'skep_backup_failing{name="(swarm)"} 1',
    'skep_backup_last_success_timestamp_seconds{name="(swarm)"} 3',
    'skep_problems{kind="backup"} 1',
    'skep_problems{kind="no-backup"} 0',
  ])
})
