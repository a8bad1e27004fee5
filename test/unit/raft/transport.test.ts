import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { encodeChange, RefusedMessageError } from '../../../src/raft/core/index.js'
import {
  type Entry,
  type Member,
  type RaftMembership,
  type Message,
  type MessageOf,
} from '../../../src/raft/index.js'
import { PeerTransport } from '../../../src/raft/transport/index.js'
import { MalformedError } from '../../../src/raft/transport/bytes.js'
import { messagesFrame, readFrame, snapshotHeadFrame } from '../../../src/raft/transport/frames.js'
import { PeerLink } from '../../lib/fakes/peer-link.js'
import { settle, SimulatedEnv } from '../../lib/fakes/simulated-env.js'

const ends = { from: 'a', to: 'b' }
const head = { ...ends, term: 3 }

function entry(index: number, length = 3): Entry {
  return { index, term: 2, kind: 'data', data: Buffer.alloc(length, index) }
}

function append(prevIndex: number, entries: readonly Entry[]): Message {
  return { ...head, type: 'append', prevIndex, prevTerm: 2, commit: 1, entries }
}

const heartbeat: Message = { ...head, type: 'heartbeat', commit: 7, readSequence: 9 }

const examples: readonly Message[] = [
  { ...head, type: 'preVote', lastIndex: Number.MAX_SAFE_INTEGER, lastTerm: 2 ** 40, force: true },
  { ...head, type: 'preVoteReply', granted: false },
  { ...head, type: 'vote', lastIndex: 127, lastTerm: 128, force: false },
  { ...head, type: 'voteReply', granted: true },
  append(4, [
    entry(5),
    { index: 6, term: 300, kind: 'membership', data: encodeChange({ type: 'remove', id: 'x' }) },
  ]),
  append(6, [{ index: 7, term: 3, kind: 'noop', data: Buffer.alloc(0) }]),
  append(7, []),
  { ...head, type: 'appendReply', refused: false, index: 16384 },
  { ...head, type: 'appendReply', refused: true, index: 16383, hintIndex: 2, hintTerm: 1 },
  heartbeat,
  { ...head, type: 'heartbeatReply', readSequence: 0 },
  { ...head, type: 'timeoutNow' },
  { ...head, type: 'readIndex', context: 5 },
  { ...head, type: 'readIndexReply', context: 5, index: 6 },
]

const snapshot: MessageOf<'snapshot'> = {
  ...head,
  type: 'snapshot',
  snapshot: {
    index: 5,
    term: 2,
    membership: { members: [{ id: 'ä', kind: 'voter', context: '€' }], removedIds: ['x'] },
  },
}

describe('Raft messages on the wire', () => {
  test('are decoded as they were encoded', () => {
    assert.deepEqual(readFrame(messagesFrame(examples), ends), { kind: 'messages', messages: examples })
    assert.deepEqual(readFrame(snapshotHeadFrame(snapshot), ends), {
      kind: 'snapshotHead',
      message: snapshot,
    })
  })

  test('are refused if no member could use them', () => {
    const change = { index: 6, term: 300, kind: 'membership', data: Buffer.from('{"type":"add"}') } as const
    const strange = Buffer.from(snapshotHeadFrame(snapshot)).toString('latin1').replace('voter', 'ghost')
    for (const frame of [
      messagesFrame([append(5, [change])]),
      // A snapshot message is invalid in an ordinary frame, because its content would be missing.
      messagesFrame([snapshot]),
      Buffer.from(strange, 'latin1'),
    ]) {
      assert.throws(() => readFrame(frame, ends), MalformedError)
    }
  })

  test('are refused when they are truncated', () => {
    for (const message of examples) {
      const frame = messagesFrame([message])
      for (let length = 2; length < frame.length; length++) {
        assert.throws(() => readFrame(frame.subarray(0, length), ends), MalformedError)
      }
    }
  })

  test("give each entry its own memory, so that the log does not retain the socket's buffers", () => {
    const frame = readFrame(messagesFrame([append(4, [entry(5, 100)])]), ends)
    assert.ok(frame.kind === 'messages' && frame.messages[0]?.type === 'append')
    assert.equal(frame.messages[0].entries[0]?.data.buffer.byteLength, 100)
  })

  test('add little to the size of the entries', () => {
    const frame = messagesFrame([append(1000, [entry(1001, 1000), entry(1002, 1000)])])
    assert.ok(frame.length < 2030, `${frame.length} bytes`)
  })
})

interface Node {
  readonly id: string
  readonly transport: PeerTransport
  readonly received: Message[]
  readonly unreachable: string[]
  readonly gone: string[]
  removed: number
  onReceived: () => void
  onSnapshot: (message: MessageOf<'snapshot'>, content: AsyncIterable<Uint8Array>) => Promise<void>
}

/** Members whose connections the test can see and break. The context of member `a` is node `node-a`. */
class Net {
  readonly env = new SimulatedEnv()
  readonly nodes = new Map<string, Node>()
  /** The connections in the order of their creation, each named like `a>b`. */
  readonly links: { readonly name: string; readonly link: PeerLink }[] = []
  /** The nodes that have a witness certificate. */
  readonly witnesses = new Set<string>()
  dials = 0
  isDown = false
  dialCode = 'EHOSTUNREACH'

  add(id: string, context = `node-${id}`): Node {
    const node: Node = {
      id,
      received: [],
      unreachable: [],
      gone: [],
      removed: 0,
      onReceived: () => undefined,
      onSnapshot: () => Promise.resolve(),
      transport: new PeerTransport(this.env, {
        id,
        context: () => context,
        nodeIdOf: (text) => text,
        dial: (member) => this.#dial(id, context, member),
        onRemoved: () => node.removed++,
      }),
    }
    node.transport.attach({
      receive: (messages) => {
        node.onReceived()
        node.received.push(...messages)
      },
      receiveSnapshot: (message, content) => node.onSnapshot(message, content),
      reportUnreachable: (other) => node.unreachable.push(other),
      reportGone: (other) => node.gone.push(other),
    })
    this.nodes.set(id, node)
    return node
  }

  #dial(from: string, nodeId: string, member: Member): Promise<PeerLink['client']> {
    this.dials++
    const target = this.nodes.get(member.id)
    if (target === undefined || this.isDown) {
      return Promise.reject(Object.assign(new Error('connection refused'), { code: this.dialCode }))
    }
    const link = new PeerLink()
    this.links.push({ name: `${from}>${member.id}`, link })
    target.transport.accept(link.server, { nodeId, isWitness: this.witnesses.has(nodeId) })
    return Promise.resolve(link.client)
  }

  link(name: string): PeerLink {
    const found = this.links.findLast((one) => one.name === name)
    assert.ok(found !== undefined, `there is no connection ${name}`)
    return found.link
  }
}

function members(...ids: string[]): RaftMembership {
  return {
    members: ids.map((id) => ({ id, kind: 'voter', context: `node-${id}` })),
    removedIds: [],
  }
}

function pair(): { net: Net; a: Node; b: Node } {
  const net = new Net()
  const a = net.add('a')
  const b = net.add('b')
  for (const { transport } of [a, b]) transport.updateMembers(members('a', 'b'))
  return { net, a, b }
}

async function advance(env: SimulatedEnv, totalMs: number): Promise<void> {
  for (let at = 0; at < totalMs; at += 50) {
    env.advance(50)
    await settle()
  }
}

describe('PeerTransport', () => {
  test('puts all messages of a turn into one frame, and sends the hello first', async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [append(1, [entry(2)])])
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [append(1, [entry(2)]), heartbeat])
    const { sent } = net.link('a>b').client
    // The three frames are the hello, a ping and the messages.
    assert.equal(sent.length, 3)
    assert.equal(net.dials, 1)
  })

  test('lets heartbeats overtake queued appends, and drops the appends when the queue is too long', async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    const { client } = net.link('a>b')
    client.isClogged = true
    for (let index = 1; index <= 4; index++) a.transport.send('b', [append(index, [entry(index + 1, 1e6)])])
    await settle()
    const before = client.sentBytes
    a.transport.send('b', [heartbeat])
    await settle()
    assert.ok(before > 1e6 && before < 1.1e6, `one append is on its way, not ${before} bytes`)
    assert.ok(client.sentBytes - before < 100, 'the heartbeat was not sent, or not alone')
    assert.deepEqual(a.unreachable, [])
    for (let index = 5; index <= 6; index++) a.transport.send('b', [append(index, [entry(index + 1, 1e6)])])
    await settle()
    assert.deepEqual(a.unreachable, ['b'])
    client.unclog()
    await settle()
    const appends = b.received.filter(({ type }) => type === 'append')
    assert.equal(appends.length, 1)
  })

  test('does not count the bytes of appends that a long queue has dropped', async () => {
    const { net, a, b } = pair()
    const big = (index: number) => append(index, [entry(index + 1, 1e6)])
    a.transport.send('b', [...[1, 2, 3, 4].map(big), ...Array.from({ length: 256 }, () => heartbeat)])
    await settle()
    a.unreachable.length = 0
    a.transport.send('b', [big(1)])
    await settle()
    assert.deepEqual([a.unreachable, b.received.at(-1)?.type, net.dials], [[], 'append', 1])
  })

  test('resumes the queued appends when the peer reads more', async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    net.link('a>b').client.isClogged = true
    const appends = [1, 2, 3].map((index) => append(index, [entry(index + 1, 1e6)]))
    a.transport.send('b', appends)
    await settle()
    net.link('a>b').client.unclog()
    await settle()
    assert.deepEqual(b.received, [heartbeat, ...appends])
  })

  test('reports a member as gone when its connection breaks and its host refuses a new one', async () => {
    for (const [dialCode, gone] of [
      ['ECONNREFUSED', ['b']],
      ['EHOSTUNREACH', []],
    ] as const) {
      const { net, a } = pair()
      a.transport.send('b', [heartbeat])
      await settle()
      Object.assign(net, { isDown: true, dialCode })
      net.link('a>b').cut()
      await settle()
      assert.deepEqual(a.gone, [])
      net.env.advance(50)
      await settle()
      assert.deepEqual(a.gone, gone, dialCode)
    }
  })

  test('reconnects with backoff after a break, and notifies Raft', async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    net.isDown = true
    net.link('a>b').cut()
    await settle()
    assert.deepEqual(a.unreachable, ['b'])
    const dialsBefore = net.dials
    for (let ms = 0; ms < 10_000; ms += 50) {
      a.transport.send('b', [heartbeat])
      net.env.advance(50)
      await settle()
    }
    const dials = net.dials - dialsBefore
    assert.ok(dials >= 9 && dials <= 25, `${dials} attempts in 10 s`)
    net.isDown = false
    await advance(net.env, 1000)
    b.received.length = 0
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [heartbeat])
  })

  test('skips the backoff for a member that connects to us', async () => {
    const { net, a, b } = pair()
    net.isDown = true
    for (let ms = 0; ms < 5000; ms += 50) {
      a.transport.send('b', [heartbeat])
      net.env.advance(50)
      await settle()
    }
    net.isDown = false
    b.transport.send('a', [heartbeat])
    await settle()
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [heartbeat])
  })

  test('notices that the other end has vanished without closing', async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    net.link('a>b').freeze()
    await advance(net.env, 5000)
    assert.deepEqual(a.unreachable, ['b'])
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [heartbeat, heartbeat])
  })

  test('keeps an idle connection open', async () => {
    const { net, a } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    await advance(net.env, 60_000)
    assert.deepEqual(a.unreachable, [])
    assert.equal(net.dials, 1)
  })

  test('accepts a member only from the node that the membership names', async () => {
    const { net, a, b } = pair()
    const impostor = net.add('a', 'node-x')
    impostor.transport.updateMembers(members('a', 'b'))
    impostor.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [])
    assert.deepEqual(impostor.unreachable, ['b'])
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [heartbeat])
  })

  test('accepts a witness only as the witness that the membership names', async () => {
    const { net, b } = pair()
    const { members: managers } = members('a', 'b')
    const listed = { id: 'w', kind: 'voter', witness: true, context: 'node-w' } as const
    b.transport.updateMembers({ members: [...managers, listed], removedIds: [] })
    net.witnesses.add('node-w')
    for (const [id, isHeard] of [
      ['w', true],
      ['x', false],
      ['a', false],
    ] as const) {
      const witness = net.add(id, 'node-w')
      witness.transport.updateMembers(members('a', 'b'))
      b.received.length = 0
      witness.transport.send('b', [heartbeat])
      await settle()
      assert.equal(b.received.length, isHeard ? 1 : 0, id)
    }
  })

  test('closes the connection of a member that sends forged messages', async () => {
    const { net, a, b } = pair()
    b.onReceived = () => {
      throw new RefusedMessageError('two leaders in term 3')
    }
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(a.unreachable, ['b'])
    assert.equal(net.dials, 1)
  })

  test('replies to a member that is not in the membership yet', async () => {
    const { net, b } = pair()
    const c = net.add('c')
    c.transport.updateMembers(members('a', 'b', 'c'))
    b.transport.send('c', [heartbeat])
    await settle()
    assert.deepEqual(c.received, [])
    c.transport.send('b', [heartbeat])
    await settle()
    b.transport.send('c', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [{ ...heartbeat, from: 'c' }])
    assert.deepEqual(c.received, [{ ...heartbeat, from: 'b', to: 'c' }])
  })

  test('notifies and disconnects a removed member', async () => {
    const { a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    b.transport.updateMembers({ members: members('b').members, removedIds: ['a'] })
    await settle()
    assert.equal(a.removed, 1)
    a.transport.send('b', [heartbeat])
    await settle()
    assert.deepEqual(b.received, [heartbeat])
  })

  test("replaces a member's connection with its newer one", async () => {
    const { net, a, b } = pair()
    a.transport.send('b', [heartbeat])
    await settle()
    const first = net.link('a>b')
    const second = net.add('a')
    second.transport.updateMembers(members('a', 'b'))
    second.transport.send('b', [heartbeat])
    await settle()
    assert.notEqual(net.link('a>b'), first)
    assert.deepEqual(a.unreachable, ['b'])
    assert.deepEqual(b.received, [heartbeat, heartbeat])
  })
})

describe('a snapshot transfer', () => {
  const message = snapshot
  const megabytes = 8

  /** Returns snapshot content, and a function that reports how much of it was read. */
  function content(): { readonly pieces: AsyncIterable<Uint8Array>; readonly position: () => number } {
    let position = 0
    async function* pieces() {
      for (let at = 0; at < megabytes; at++) {
        position = at + 1
        yield Buffer.alloc(1024 * 1024, at)
        await Promise.resolve()
      }
    }
    return { pieces: pieces(), position: () => position }
  }

  test('arrives complete, and is not sent faster than it is read', async () => {
    const { net, a, b } = pair()
    const { pieces, position } = content()
    let taken = Buffer.alloc(0)
    let mayTake: () => void = () => undefined
    const allowed = new Promise<void>((resolve) => (mayTake = resolve))
    b.onSnapshot = async (got, parts) => {
      assert.deepEqual(got, message)
      for await (const part of parts) {
        await allowed
        taken = Buffer.concat([taken, part])
      }
    }
    const sent = a.transport.sendSnapshot('b', message, pieces)
    await settle()
    assert.ok(position() <= 2, `${position()} MiB were read although nothing was taken`)
    const name = 'a>b'
    assert.ok(net.link(name).client.sentBytes < 1.5 * 1024 * 1024)
    mayTake()
    await sent
    assert.equal(taken.length, megabytes * 1024 * 1024)
    for (let at = 0; at < megabytes; at++) assert.equal(taken[at * 1024 * 1024], at)
  })

  test('ends when the receiver is removed from the members', async () => {
    const { a, b } = pair()
    b.onSnapshot = () => new Promise(() => undefined)
    const sent = a.transport.sendSnapshot('b', message, content().pieces)
    await settle()
    a.transport.updateMembers({ members: members('a').members, removedIds: ['b'] })
    await assert.rejects(sent, /the connection ended/)
  })

  test('fails on both sides when the connection breaks', async () => {
    const { net, a, b } = pair()
    let received: Promise<void> | undefined
    let parts = 0
    b.onSnapshot = (_got, pieces) => {
      received = (async () => {
        for await (const piece of pieces) if (piece.byteLength > 0 && ++parts === 5) net.link('a>b').cut()
      })()
      return received
    }
    await assert.rejects(a.transport.sendSnapshot('b', message, content().pieces), /the connection ended/)
    await assert.rejects(received ?? Promise.resolve(), /the connection ended/)
    assert.ok(parts < 32, 'it was taken as whole')
  })

  test('tells the sender why the receiver has refused it', async () => {
    const { a, b } = pair()
    b.onSnapshot = () => Promise.reject(new Error('a snapshot is being received already'))
    await assert.rejects(a.transport.sendSnapshot('b', message, content().pieces), /being received already/)
  })

  test('ends early when the receiver does not need the rest', async () => {
    const { a, b } = pair()
    const { pieces, position } = content()
    b.onSnapshot = () => Promise.resolve()
    await a.transport.sendSnapshot('b', message, pieces)
    assert.ok(position() < megabytes, 'all was sent')
  })

  test('gives up on a receiver that is stuck', async () => {
    const { net, a, b } = pair()
    b.onSnapshot = () => new Promise(() => undefined)
    const failed = assert.rejects(a.transport.sendSnapshot('b', message, content().pieces), /stuck/)
    await settle()
    await advance(net.env, 40_000)
    await failed
  })
})
