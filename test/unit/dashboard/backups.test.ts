import assert from 'node:assert/strict'
import { test } from 'node:test'
import type { BackupState } from '../../../dashboard/src/api/types.js'
import {
  backupStatus,
  buildDataRows,
  findFailedBackup,
  formatVolumes,
} from '../../../dashboard/src/model/backups.js'

const data = (name: string, fields: Partial<BackupState> = {}): BackupState => ({
  name,
  volumes: ['files'],
  lost: [],
  saved: [],
  hostname: 'a',
  schedule: '',
  activity: 'idle',
  doneBytes: 0,
  totalBytes: 0,
  problem: '',
  ...fields,
})
const schedule = '@daily'
const rows = (...backups: BackupState[]) =>
  buildDataRows(backups).map((row) => `${[row.name, ...row.sharedWith].join('+')}: ${formatVolumes(row)}`)

test('a shared volume is one row, that of the replica which saves it', () => {
  const web = data('web', { schedule })
  assert.deepEqual(rows(data('app'), web), ['web+app: files'])
  assert.deepEqual(rows(data('app', { schedule, volumes: ['files', 'own'], leftOut: ['files'] }), web), [
    'app: own',
    'web+app: files',
  ])
})

test('a failed backup stays in sight, and so does the copy on another host', () => {
  const web = data('web', { schedule })
  assert.deepEqual(rows(web, data('app', { schedule, problem: 'no room' })), ['app+web: files'])
  assert.deepEqual(rows(web, data('app', { hostname: 'b' })), ['web: files', 'app: files'])
})

test('a replica is not shown as saved while its last backup lacks a volume', () => {
  const time = '2027-01-01T00:00:00Z'
  const saved = data('web', { schedule, nextRunAt: time, lastSuccessAt: time, sizeBytes: 1 })
  assert.deepEqual(backupStatus(saved), ['ok', 'saved'])
  const grown = { ...saved, volumes: ['files', 'new'], unsaved: ['new'] }
  assert.deepEqual(backupStatus(grown), ['wait', 'not all saved yet'])
  assert.equal(formatVolumes(grown), 'files, new (no backup yet)')
})

test('a past problem leads to the backup that failed at that time', () => {
  const failedAt = (ms: number) => [{ result: 'failed', startedAt: new Date(ms).toISOString() } as const]
  const backups = [
    data('db.1', { runs: failedAt(1000) }),
    data('db.2', { runs: failedAt(9000) }),
    data('wiki.1'),
    data('(check)', { volumes: [] }),
    data('(swarm)', { volumes: [], runs: failedAt(0) }),
  ]
  assert.deepEqual(
    ['db', 'wiki', 'removed', undefined].map((name) => findFailedBackup(backups, name, 8000)?.name),
    ['db.2', 'wiki.1', undefined, '(swarm)'],
  )
})
