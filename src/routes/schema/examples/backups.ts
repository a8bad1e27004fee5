import { defaultResticImage } from '../../../model/backups/backups.js'
import { at, type Examples } from './example.js'
import { aManifest, aMove } from './skep.js'

const target = { url: '/mnt/backups', backupKey: 'SWMKEY-1-7ol7WBUpAjzyqLRBYzBAzHC4wRvCK2tR0mJJ2VUXNXA' }
const image = defaultResticImage
const idle = { activity: 'idle', doneBytes: 0, totalBytes: 0, problem: '', lastSuccessAt: at('09:30:12') }
const ofDatabase = {
  name: 'db.1',
  volumes: ['db_data'],
  lost: [],
  saved: ['db_data'],
  hostname: 'node-1',
  schedule: '@daily',
}

export const backupExamples: Examples = {
  BackupTargetSet: { body: target },
  BackupImageSet: { body: { image } },
  BackupRunPlan: { query: { name: 'db' }, response: { names: ['db.1', '(swarm)'] } },
  BackupRun: { query: { name: 'db' }, response: { names: ['db.1', '(swarm)'] } },
  BackupDrillRun: { query: { name: 'db' }, response: { stackNames: ['shop'] } },
  BackupList: {
    response: {
      target: target.url,
      image,
      savedNames: ['db_data'],
      backups: [
        {
          ...ofDatabase,
          ...idle,
          sizeBytes: 2_147_483_648,
          runs: [{ result: 'succeeded', startedAt: at('09:30:02'), endedAt: at('09:30:12') }],
        },
      ],
    },
  },
  BackupSnapshotList: {
    query: { volume: 'db_data' },
    response: {
      snapshots: [
        {
          id: '5f3a9c1e'.repeat(8),
          repository: 'services/db',
          time: at('09:30:02'),
          sizeBytes: 2_147_483_648,
        },
      ],
    },
  },
  BackupSetPlan: {
    body: { parts: [{ volumes: ['db_data'] }] },
    response: { parts: [{ volumes: ['db_data'], replica: 'db.1', at: at('09:30:02') }], warnings: [] },
  },
  BackupRestorePlan: {
    body: { volumes: ['db_data'] },
    response: {
      volumes: ['db_data'],
      hostname: aMove.from.hostname,
      restoredFrom: at('09:30:02'),
      stops: ['db.1'],
      jobs: [],
      warnings: [`db.1 loses what it wrote after ${at('09:30:02')}`],
    },
  },
  BackupRestoreVolumes: {
    body: { volumes: ['db_data'] },
    response: { ...aMove, to: aMove.from, restoredFrom: at('09:30:02') },
  },
  BackupRestoreSet: {
    body: { parts: [{ volumes: ['db_data'] }] },
    response: {
      operationId: 'w8c2n5r1k7d4x9m3q6v0t2hzb',
      restores: [{ ...aMove, to: aMove.from, restoredFrom: at('09:30:02') }],
      warnings: [],
    },
  },
  BackupRestoreLostPlan: { body: {}, response: { restores: [], unsaved: [], warnings: [], refusals: [] } },
  BackupRestoreLost: { body: {}, response: { operationId: 'r5t8b3m6w1k9c4x7q2v0n2hzd' } },
  BackupRestoreSwarm: { body: target, response: aManifest },
  BackupTakeOver: {},
  BackupTargetDelete: {},
}
