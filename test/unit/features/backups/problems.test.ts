import assert from 'node:assert/strict'
import { test } from 'node:test'
import { defaultResticImage } from '../../../../src/model/backups.js'
import type { Tx } from '../../../../src/store/transaction.js'
import { aCluster, newObject } from '../../../lib/builders.js'
import { statusAfter as statusOf } from '../../manager/problem-fixture.js'
import { backupsOnManager } from '../../../../src/features/backups/manager/index.js'

const statusAfter = (write: (tx: Tx) => unknown) => statusOf(write, { parts: [backupsOnManager] })

test('a backup target gets a warning if its image names an unsafe restic', async () => {
  const warnings = async (image: string) => {
    const cluster = aCluster({ backupTarget: { url: '/backups', credentials: '', key: '', image } })
    return (await statusAfter((tx) => tx.create('clusters', newObject(cluster)))).warnings
  }
  assert.match((await warnings('m.test/restic:0.17.3'))[0]?.text ?? '', /^backups run restic 0\.17\.3, /)
  assert.deepEqual(await warnings(defaultResticImage), [])
})
