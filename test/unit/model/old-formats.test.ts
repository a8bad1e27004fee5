// `unit/schema/old-formats` checks the shapes of converted objects. These tests check their values.
import assert from 'node:assert/strict'
import { test } from 'node:test'
import { checkBackupLabels } from '../../../src/model/backups/backup-labels.js'
import { repositoryAccess } from '../../../src/model/backups/backups.js'
import { checkLabels } from '../../../src/model/labels/index.js'
import type { TableName, Tables } from '../../../src/model/objects.js'
import { upgradeObject } from '../../../src/model/old-formats/index.js'
import { upgradeServiceSpec } from '../../../src/model/old-formats/labels.js'
import { TaskState } from '../../../src/model/tasks/task-state.js'
import { aCluster, aService, aTask } from '../../lib/fakes/builders.js'

const upgrade = <K extends TableName>(table: K, object: object) => upgradeObject(table, object as Tables[K])

test('old labels become those that mean the same, or the safer thing', () => {
  for (const [old, expected] of [
    [{ 'skep.start.protect': 'true', team: 'a' }, { team: 'a' }],
    [{ 'skep.sticky': 'require' }, { 'skep.data': 'all' }],
    [{ 'skep.sticky': 'prefer' }, { 'skep.data': 'all' }],
    [{ 'skep.sticky': 'off' }, { 'skep.scratch': 'all' }],
    [{ 'skep.pinned': 'socket,files' }, { 'skep.pinned': 'socket' }],
    [{ 'skep.pinned': 'files' }, {}],
    [
      { 'skep.sticky': 'require', 'skep.backup.before': 'dump' },
      { 'skep.data': 'all', 'skep.backup.before': 'dump', 'skep.backup.paths': 'all' },
    ],
  ] as const) {
    const { Labels } = upgradeServiceSpec({ Labels: old })
    assert.deepEqual(Labels, expected)
    checkLabels('service', Labels)
    assert.throws(() => checkLabels('service', old), { code: 'InvalidArgument' })
  }
  const global = upgradeServiceSpec({ Labels: { 'skep.sticky': 'require' }, Mode: { Global: {} } })
  assert.deepEqual(global.Labels, {})
})

test('the backups under a replaced key stay readable', () => {
  const former = [
    { key: 'first', folder: '' },
    { key: 'second', folder: 'key-2' },
  ]
  const backupTarget = { url: 's3:host/bucket/key-3', credentials: '', key: 'third', image: '', former }
  const target = upgrade('clusters', { ...aCluster(), backupTarget }).backupTarget ?? assert.fail()
  assert.equal(repositoryAccess(target, 'swarm', 1).path, 'key-2/swarm')
})

test('a local image keeps its nodes', () => {
  const { storedOn, transfers, cacheKeys } = upgrade('localImages', {
    holders: ['a'],
    copies: {},
    pins: ['p'],
  })
  assert.deepEqual([storedOn, transfers, cacheKeys], [['a'], {}, ['p']])
})

test('a task keeps what its node must find, and only a running one is recorded again', () => {
  const marker = { id: 'm', atMs: 5 }
  const task = aTask({ id: 't' })
  const withState = (state: TaskState) =>
    upgrade('tasks', {
      ...task,
      expectedData: [{ index: 0, stamp: marker }],
      volumesRecorded: true,
      status: { ...task.status, state, localMounts: [0], stamps: [{ index: 0, stamp: marker }] },
    })
  const { data, status } = withState(TaskState.Running)
  assert.deepEqual(data, { expected: [{ index: 0, marker }] })
  assert.deepEqual(status.data, { localMounts: [0], markers: [{ index: 0, marker }] })
  assert.equal(withState(TaskState.Shutdown).data?.isRecorded, true)
})

test('a paused update keeps its releases, and the old image stays off data that a newer one has used', () => {
  const service = aService({ id: 's', specVersion: 3 })
  const held = [{ spec: service.spec, specVersion: 2 }]
  const good = { spec: service.spec, specVersion: 1, untilMs: 0, hasNewerData: true }
  const paused = upgrade('services', {
    ...service,
    held,
    good,
    updateStatus: { state: 'paused', message: '' },
  })
  assert.deepEqual([paused.slotReleases, paused.good?.versionOnData], [held, 3])
  const completed = upgrade('services', {
    ...service,
    held,
    updateStatus: { state: 'completed', message: '' },
  })
  assert.equal(completed.slotReleases, undefined)
})

test('a rollback can return to a deployment without runs, unless that has failed', () => {
  const entry = { id: 'shop.2', setAtMs: 7, services: [] }
  const { attempt } = upgrade('deployments', { ...entry, author: 'ci' })
  assert.deepEqual([attempt?.id, attempt?.state, attempt?.author], ['shop.2.0', 'done', 'ci'])
  assert.equal(upgrade('deployments', { ...entry, author: 'ci', hasFailed: true }).attempt?.state, 'failed')
  assert.equal(upgrade('deployments', entry).attempt, undefined)
})

test('a refusal keeps its reason, and a grant of a host path still allows reads', () => {
  const { result, reason } = upgrade('audit', { result: 'refused: port 80: not granted' })
  assert.deepEqual([result, reason], ['refused', 'port 80: not granted'])
  const { grants } = upgrade('stacks', { grants: ['port=80', 'mount=shop_db:/srv'] })
  assert.deepEqual(grants, ['port=80', 'mount=shop_db:/srv:ro'])
})

test('a service that dumps without skep.backup.paths can be updated, but not created', () => {
  const spec = {
    Labels: { 'skep.backup': '@daily', 'skep.backup.mode': 'live', 'skep.backup.before': 'dump' },
  }
  assert.equal(upgradeServiceSpec(spec), spec)
  checkBackupLabels(spec, spec)
  assert.throws(() => checkBackupLabels(spec), /needs skep.backup.paths/)
})
