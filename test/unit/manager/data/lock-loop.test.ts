import assert from 'node:assert/strict'
import { test } from 'node:test'
import { ensureCopy } from '../../../../src/manager/data/copies.js'
import { createStrayLockLoop } from '../../../../src/manager/data/lock-loop.js'
import type { VolumeLock } from '../../../../src/model/volumes/lock.js'
import { instantStore } from '../../../lib/fakes/instant-store.js'
import { manualLoop } from '../../../lib/fakes/manual-loop.js'
import { SimulatedEnv } from '../../../lib/fakes/simulated-env.js'

test('a new leader releases the locks that nobody owns, and gives a move its own', async () => {
  const env = new SimulatedEnv()
  const store = instantStore(env)
  const locks: Readonly<Record<string, VolumeLock>> = {
    saving: { kind: 'backup', ownerId: 'db.1' },
    saved: { kind: 'backup', ownerId: 'db.2' },
    moving: { kind: 'move', ownerId: '', target: 'a' },
    moved: { kind: 'move', ownerId: 'moved', target: 'b' },
  }
  await store.update((tx) => {
    for (const [source, lock] of Object.entries(locks))
      tx.update('localVolumes', ensureCopy(tx, { type: 'volume', source }, 'a').id, { lock })
    const job = { repository: 'db', volumes: [], scheduledAfterMs: 0 }
    tx.create('backups', { ...job, id: 'db.1', run: { step: 'stopping', doneBytes: 0, totalBytes: 0 } })
    tx.create('backups', { ...job, id: 'db.2' })
    const ends = { from: { nodeId: 'a', hostname: 'a' }, to: { nodeId: 'b', hostname: 'b' } }
    const move = {
      ...ends,
      replace: false,
      totalBytes: 0,
      copiedBytes: 0,
      placeholders: [],
      setAsideVolumes: [],
      isCleanedUp: false,
    }
    tx.create('volumeMoves', { ...move, id: 'moving', volumes: ['moving'], state: 'copying' })
    tx.create('volumeMoves', { ...move, id: 'moved', volumes: ['moved'], state: 'done' })
  })
  await manualLoop(createStrayLockLoop, env, store).tick()
  assert.deepEqual(
    Object.fromEntries(store.view.localVolumes.list().map(({ source, lock }) => [source, lock])),
    {
      saving: locks['saving'],
      saved: undefined,
      moving: { kind: 'move', ownerId: 'moving', target: 'b' },
      moved: undefined,
    },
  )
})
