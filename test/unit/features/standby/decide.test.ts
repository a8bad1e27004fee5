import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import type { DatabaseReport } from '../../../../src/features/standby/calls.js'
import { decide } from '../../../../src/features/standby/manager/decide.js'
import type { PairMember, StoredPair } from '../../../../src/features/standby/manager/inputs.js'
import { planOrder } from '../../../../src/features/standby/manager/orders.js'
import { judgeProof } from '../../../../src/features/standby/manager/proof.js'

const synced: StoredPair = {
  epoch: 7,
  generation: 1,
  primarySlot: 1,
  sync: 'on',
  standbyNodeId: 'standby',
  createdAtMs: 5,
  proof: 'fresh',
}
const alone: StoredPair = { ...synced, sync: 'off' }
const unchanged = { standbyNodeId: 'standby', historyMs: undefined, isUnconfirmed: undefined }
const longMs = 600_000

function aMember(
  role: 'primary' | 'standby',
  report: Partial<DatabaseReport> = {},
  fields: Partial<PairMember> = {},
): PairMember {
  const order = { epoch: 7, pairedAtMs: 5, role, sync: 'on' } as const
  const usual = {
    boot: '',
    order,
    files: role,
    server: role,
    isStreaming: true,
    provenEpoch: 0,
    isSyncOverridden: false,
  }
  return { task: 'running', dataNodeId: role, report: { ...usual, ...report }, ...fields }
}
const primary = aMember('primary')
const standby = aMember('standby')
const silent: PairMember = { task: 'running', dataNodeId: 'primary' }
const abandoned = aMember('standby', { isStreaming: false })

const failsOver = (state: StoredPair, first: PairMember, second: PairMember, missedMs: number) =>
  decide(state, { primary: first, standby: second }, missedMs)?.primarySlot === 2

test('a standby that is in sync takes over once both it and the leader miss the primary', () => {
  assert.deepEqual(decide(synced, { primary: silent, standby: abandoned }, 2000), {
    ...unchanged,
    epoch: 8,
    generation: 2,
    primarySlot: 2,
    isPromoting: true,
    sync: 'off',
  })
  assert.ok(!failsOver(synced, silent, abandoned, 500))
  assert.ok(!failsOver(synced, silent, standby, longMs), 'only skepd is away')
  for (const sync of ['off', 'starting'] as const)
    assert.ok(!failsOver({ ...synced, sync }, silent, abandoned, longMs))
})

test('a backup causes no failover, and a start only if it takes long', () => {
  assert.ok(!failsOver(synced, aMember('primary', { server: 'paused' }), abandoned, longMs))
  assert.ok(!failsOver(synced, { ...silent, task: 'held' }, abandoned, longMs))
  assert.ok(!failsOver(synced, aMember('primary', { server: 'starting' }), abandoned, 20_000))
  assert.ok(failsOver(synced, aMember('primary', { server: 'starting' }), abandoned, longMs))
})

test('a crash causes a failover, however fast the container returns', () => {
  for (const server of ['stopped', 'waiting'] as const)
    assert.ok(failsOver(synced, aMember('primary', { server }), abandoned, 0))
})

test("the primary's next task still hands over if the leader has missed the stop", () => {
  const next = (report = {}) => aMember('primary', { server: 'waiting', ...report }, { task: 'starting' })
  assert.ok(failsOver(synced, next(), abandoned, 0))
  assert.ok(!failsOver(synced, next({ unreplicated: ['unlogged'] }), abandoned, 20_000))
  assert.ok(!failsOver({ ...synced, proof: 'no-commit' }, next(), abandoned, 20_000), 'both replicas start')
})

test('a container that is about to hand over is not told to start as the primary', () => {
  const roleOf = (task: PairMember['task'], report: Partial<DatabaseReport> = {}) => {
    const order = { epoch: 6, pairedAtMs: 5, role: 'primary', sync: 'starting' } as const
    const next = aMember('primary', { server: 'waiting', order, ...report }, { task })
    return planOrder(synced, { primary: next, standby: abandoned }, 'primary')?.role
  }
  assert.equal(roleOf('starting'), undefined, 'after an update')
  assert.equal(roleOf('running'), undefined, 'after a crash')
  assert.equal(roleOf('starting', { unreplicated: ['unlogged'] }), 'primary')
})

test('a planned switch waits only until the primary has stopped', () => {
  const leaving = (server: DatabaseReport['server']) => aMember('primary', { server }, { task: 'leaving' })
  assert.ok(!failsOver(synced, leaving('primary'), standby, 0))
  assert.ok(!failsOver(synced, leaving('stopping'), standby, 0))
  assert.ok(failsOver(synced, leaving('stopped'), standby, 0))
  assert.ok(!failsOver(synced, leaving('stopped'), { ...standby, task: 'leaving' }, 0), 'the service stops')
})

test('only a proof of the current epoch puts the standby in sync', () => {
  const next = (state: StoredPair, report: Partial<DatabaseReport>) =>
    decide(state, { primary: aMember('primary', report), standby }, 0)?.sync
  const starting = { ...synced, sync: 'starting' } as const
  assert.equal(next(alone, {}), 'starting')
  assert.equal(next(starting, { provenEpoch: 5 }), undefined)
  assert.equal(next(starting, { provenEpoch: 7 }), 'on')
  assert.equal(next(synced, { isSyncOverridden: true }), 'starting')
  assert.equal(next(synced, { isStreaming: false }), 'off')
})

test('a standby with other files is not in sync, even while the primary is away', () => {
  const moved = { ...abandoned, dataNodeId: 'third' }
  assert.deepEqual(decide(synced, { primary: silent, standby: moved }, longMs), {
    ...unchanged,
    epoch: 8,
    generation: 1,
    primarySlot: 1,
    sync: 'off',
    isPromoting: undefined,
  })
})

test("a standby that is behind takes over only if a user forgets the primary's volume", () => {
  assert.ok(failsOver(alone, { task: 'leaving' }, abandoned, 0))
  assert.ok(!failsOver(alone, aMember('primary', { files: 'empty', server: 'waiting' }), abandoned, longMs))
})

test('the first primary is the replica that has a database, and only two empty ones create one', () => {
  const fresh = { ...alone, generation: 0 }
  const empty = aMember('primary', { files: 'empty', server: 'waiting' })
  assert.equal(decide(fresh, { primary: empty, standby: silent }, 0), undefined)
  assert.equal(decide(fresh, { primary, standby: primary }, 0), undefined)
  assert.equal(decide(fresh, { primary: empty, standby: primary }, 0)?.primarySlot, 2)
  assert.equal(planOrder(alone, { primary: empty, standby: empty }, 'primary')?.role, 'create')
  for (const other of [standby, silent])
    assert.equal(planOrder(alone, { primary: empty, standby: other }, 'primary')?.role, 'primary')
})

test('a restored swarm follows the files and the epochs that it finds', () => {
  const ahead = aMember('primary', { order: { epoch: 20, pairedAtMs: 5, role: 'primary', sync: 'on' } })
  assert.equal(decide(synced, { primary: ahead, standby }, 0)?.epoch, 21)
  assert.ok(failsOver(alone, standby, primary, 0))
  const late = aMember('standby', { order: { epoch: 6, pairedAtMs: 5, role: 'promote', sync: 'off' } })
  assert.ok(!failsOver(alone, late, primary, 0))
})

test('a primary that dies does not end the sync, but one that commits alone does', () => {
  const next = (report: Partial<DatabaseReport>) =>
    decide(synced, { primary: aMember('primary', { isStreaming: false, ...report }), standby: abandoned }, 0)
      ?.sync
  assert.equal(next({ isAlone: false }), undefined)
  assert.equal(next({ isAlone: true }), 'off')
})

test('a primary that cannot commit is replaced, although the standby is still connected', () => {
  const full = aMember('primary', { isDiskFull: true })
  assert.ok(failsOver(synced, full, standby, 0))
  assert.ok(!failsOver(synced, full, aMember('standby', { isDiskFull: true }), longMs))

  const starved = aMember('standby', { isStarved: true })
  for (const hung of [silent, aMember('primary', { server: 'unresponsive' })]) {
    assert.ok(!failsOver(synced, hung, starved, 10_000), 'a disk can be slow')
    assert.ok(failsOver(synced, hung, starved, 20_000))
  }
})

test('a primary that refuses logins stays, and goes on alone if its standby is lost', () => {
  const crowded = aMember('primary', { isRefusing: true, isStreaming: false, isAlone: false })
  assert.equal(
    decide(synced, { primary: crowded, standby: aMember('standby', { isStarved: true }) }, longMs),
    undefined,
  )
  assert.equal(
    decide(synced, { primary: crowded, standby: { ...silent, dataNodeId: 'standby' } }, 0)?.sync,
    'off',
  )
})

test('an update restarts the primary in place, if a switch is unproven or would lose something', () => {
  const stopped = (report = {}) => aMember('primary', { server: 'stopped', ...report }, { task: 'replaced' })
  assert.ok(failsOver(synced, stopped(), abandoned, 0))
  assert.ok(!failsOver({ ...synced, proof: 'no-replay' }, stopped(), abandoned, 5000))
  assert.ok(!failsOver(synced, stopped({ unreplicated: ['slots'] }), abandoned, 5000))
  assert.ok(!failsOver(synced, stopped(), aMember('standby', { hasRaisedLimits: true }), 5000))
  assert.ok(failsOver(synced, stopped({ unreplicated: ['slots'] }), abandoned, longMs), 'it does not return')
})

test('the proof needs a replayed heartbeat, and a standby that could serve in the same way', () => {
  const judge = (first: Partial<DatabaseReport>, second: PairMember = standby) =>
    judgeProof({ primary: aMember('primary', first), standby: second })
  assert.equal(judge({}), 'no-commit')
  assert.equal(judge({ heartbeat: 'written' }), 'no-replay')
  assert.equal(judge({ heartbeat: 'replayed' }), 'fresh')
  assert.equal(judge({ heartbeat: 'replayed' }, silent), 'no-replay')
  assert.equal(judge({ heartbeat: 'replayed' }, aMember('standby', { isDiskFull: true })), 'no-room')
  assert.equal(judge({ heartbeat: 'replayed', settings: 'a' }), 'other-settings')
})

describe("after the swarm's state went back", () => {
  const doubted = { ...alone, isUnconfirmed: true } as const
  const choose = (first: PairMember, second: PairMember) =>
    decide(doubted, { primary: first, standby: second }, longMs)?.primarySlot
  const reigned = (epoch: number, pairedAtMs = 5) => aMember('primary', { reign: { pairedAtMs, epoch } })

  test('neither replica goes on without the other', () => {
    assert.equal(choose(silent, abandoned), undefined)
    assert.equal(choose(primary, silent), undefined, 'the other may have taken over')
    assert.equal(
      planOrder(doubted, { primary: aMember('primary', { boot: 'new' }), standby }, 'primary'),
      undefined,
    )
  })

  test('a primary that has committed alone all the time goes on', () => {
    const order = { epoch: 7, pairedAtMs: 5, role: 'primary', sync: 'off' } as const
    assert.equal(choose(aMember('primary', { order }), silent), 1)
    assert.equal(choose(silent, aMember('primary', { order })), 2)
  })

  test('a user can give either replica up', () => {
    assert.equal(choose({ task: 'leaving' }, abandoned), 2)
    assert.equal(choose(primary, { task: 'leaving' }), 1)
  })

  test('the replica that was the primary last wins, and later reigns outrank it', () => {
    assert.equal(choose(primary, standby), 1)
    assert.equal(choose(standby, primary), 2)
    assert.equal(choose(reigned(30), reigned(20)), 1)
    assert.equal(choose(reigned(20), reigned(30)), 2)
    assert.equal(choose(reigned(30), reigned(2, 9)), 2, 'a restore has begun a new history')
    assert.equal(choose(reigned(1, 3), reigned(30, 4)), 1, 'the stored history is newer than both')
    assert.equal(choose(primary, primary), undefined)
    const next = decide(doubted, { primary: reigned(20), standby: reigned(30, 9) }, 0)
    assert.deepEqual([next?.epoch, next?.historyMs, next?.isUnconfirmed], [31, 9, undefined])
  })
})
