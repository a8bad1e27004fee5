import { RefusedMessageError } from '../../../src/raft/core/index.js'
import type { MemberId, Message, RaftDriver } from '../../../src/raft/index.js'
import { findPeerRefusal } from '../../../src/raft/transport/index.js'
import type { SimulationContext } from './context.js'

/** An attacker that has a member's certificate and tries to become leader. It passes the cluster port's checks. */
export class Impostor {
  readonly #sim: SimulationContext
  #messages = 0

  constructor(sim: SimulationContext) {
    this.#sim = sim
  }

  /** Sends a forged message to a member, under its own ID or another one. */
  speak(): void {
    const { chance, members, oracle } = this.#sim
    const running = [...members.values()].filter(({ driver }) => driver !== undefined)
    const thief = [...members.values()].find(({ isWitness }) => isWitness === !this.#isServer)
    const target = running.length === 0 ? undefined : chance.pick(running)
    if (thief === undefined || target?.driver === undefined) return
    const { driver } = target
    const names = [thief.id, thief.id, `x${chance.below(3)}`, chance.pick([...members.keys()])]
    const from = this.#isServer ? thief.id : chance.pick(names)
    const node = { nodeId: thief.id, isWitness: thief.isWitness }
    const hello = { from, to: target.id, context: thief.id }
    const listener = { id: target.id, nodeIdOf: (context: string) => context }
    oracle.counts.forgeries++
    if (findPeerRefusal(hello, node, listener, driver.membership) !== undefined) return
    try {
      driver.receive([this.#message(driver, from, target.id)])
    } catch (error) {
      if (!(error instanceof RefusedMessageError)) throw error
    }
  }

  /** With a server's certificate, the forged messages are accepted. Mutation tests use this to check the oracle. */
  get #isServer(): boolean {
    return this.#sim.options.impostor === 'server'
  }

  /** Builds a random message that only a leader or a candidate would send. */
  #message(driver: RaftDriver, from: MemberId, to: MemberId): Message {
    const { chance } = this.#sim
    const { term: present, lastIndex } = driver.status()
    const term = present + chance.pick([0, 1, 5])
    const head = { from, to, term }
    const data = Buffer.from(JSON.stringify({ register: 'r1', value: `forged ${++this.#messages}` }))
    const entry = { index: lastIndex + 1, term, kind: 'data', data } as const
    return chance.pick<Message>([
      {
        ...head,
        type: 'append',
        prevIndex: lastIndex,
        prevTerm: present,
        entries: [entry],
        commit: entry.index,
      },
      { ...head, type: 'heartbeat', commit: lastIndex, readSequence: 0 },
      { ...head, type: 'vote', lastIndex: lastIndex + 9, lastTerm: term, force: true },
      { ...head, type: 'timeoutNow' },
      { ...head, type: 'readIndexReply', context: chance.below(100), index: 0 },
    ])
  }
}
