import assert from 'node:assert/strict'
import { test } from 'node:test'
import { RefusedMessageError, type Message } from '../../../src/raft/core/index.js'
import { coreOf, CoreNetwork, entry, voter } from './core-network.js'

const witness = { ...voter('w'), witness: true } as const
const forged = { index: 2, term: 9, kind: 'data', data: Buffer.from('mine') } as const

/** Returns one message of every type, from `from` to `to` in `term`. */
function allMessages(from: string, to: string, term: number): readonly Message[] {
  const head = { from, to, term }
  const membership = { members: [voter(from)], removedIds: [] }
  return [
    { ...head, type: 'preVote', lastIndex: 99, lastTerm: 99, force: true },
    { ...head, type: 'preVoteReply', granted: true },
    { ...head, type: 'vote', lastIndex: 99, lastTerm: 99, force: true },
    { ...head, type: 'voteReply', granted: true },
    { ...head, type: 'append', prevIndex: 1, prevTerm: 1, entries: [forged], commit: 2 },
    { ...head, type: 'appendReply', refused: false, index: 1 },
    { ...head, type: 'heartbeat', commit: 0, readSequence: 0 },
    { ...head, type: 'heartbeatReply', readSequence: 0 },
    { ...head, type: 'snapshot', snapshot: { index: 99, term: 99, membership } },
    { ...head, type: 'timeoutNow' },
    { ...head, type: 'readIndex', context: 1 },
    { ...head, type: 'readIndexReply', context: 1, index: 1 },
  ]
}

/** Returns the message types that `core` refuses, and checks that they leave its state unchanged. */
function refusedTypes(core: ReturnType<typeof coreOf>, messages: readonly Message[]): readonly string[] {
  const look = () => [core.term, core.role, core.leaderId, core.log.lastIndex, core.log.committed]
  return messages.flatMap((message) => {
    const before = look()
    try {
      core.step(message)
      return []
    } catch (error) {
      assert.ok(error instanceof RefusedMessageError)
      assert.deepEqual(look(), before)
      return [message.type]
    }
  })
}

test('a witness can send replies, but no messages of leaders or candidates', () => {
  const says = ['preVoteReply', 'voteReply', 'appendReply', 'heartbeatReply']
  const members = [voter('a'), voter('b'), witness]
  for (const term of [1, 9]) {
    const messages = allMessages('w', 'b', term)
    const core = coreOf('b', members, { entries: [entry(1, 1)], term: 1 })
    const refused = refusedTypes(core, messages)
    assert.deepEqual(
      refused,
      messages.map(({ type }) => type).filter((type) => !says.includes(type)),
    )
  }
})

test('a witness cannot exhaust the term numbers', () => {
  const core = coreOf('b', [voter('a'), voter('b'), witness], { term: 1 })
  assert.equal(refusedTypes(core, allMessages('w', 'b', Number.MAX_SAFE_INTEGER)).length, 12)
})

test('a leader accepts only members, and a follower may learn of a new one', () => {
  const net = CoreNetwork.of('a', 'b', 'c')
  net.elect('a')
  assert.equal(refusedTypes(net.core('a'), allMessages('x', 'a', 9)).length, 12)
  const heartbeat = { type: 'heartbeat', from: 'x', to: 'b', term: 9, commit: 0, readSequence: 0 } as const
  net.core('b').step(heartbeat)
  assert.equal(net.core('b').leaderId, 'x')
})

test('messages that no correct member sends change nothing', () => {
  const net = CoreNetwork.of('a', 'b', 'c')
  net.elect('a')
  const head = { type: 'heartbeat', to: 'b', term: 1, readSequence: 0 } as const
  for (const [message, reason] of [
    [{ ...head, from: 'c', commit: 0 }, /two leaders in term 1: a and c/],
    [{ ...head, from: 'a', commit: 99 }, /told to commit 99, but the log ends at 1/],
    [{ ...head, from: 'a', to: 'c', commit: 0 }, /a message for c came to b/],
  ] as const) {
    assert.throws(() => net.core('b').step(message), { name: 'RefusedMessageError', message: reason })
    assert.equal(net.core('b').leaderId, 'a')
  }
  assert.equal(net.core('a').role, 'leader')
})
