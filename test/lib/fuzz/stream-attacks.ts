import assert from 'node:assert/strict'
import type { Socket } from 'node:net'
import { closed } from '../attacks/attacker.js'
import type { Attack, Attacks, Victim } from './fuzz.js'
import { below, mutateBytes, pick, type Grammar, type Random } from './mutations.js'

type Bytes = Buffer | string

export interface StreamProtocol {
  readonly grammar: Grammar
  /** Endless inputs by name: a prefix, and a unit that the client repeats without reading any response. */
  readonly endless: Readonly<Record<string, readonly [start: Bytes, unit: Bytes]>>
  /** Inputs that are expensive to handle, by name. */
  readonly costly?: Readonly<Record<string, Bytes>>
}

/** Opens a connection. With TLS, `tcp` is the underlying socket. */
export type Dial = () => { readonly socket: Socket; readonly tcp?: Socket }

const block = 256 * 1024
/** The size of an endless input. It exceeds what a process is allowed to buffer. */
const endlessBytes = 32 * 2 ** 20
/** Time limits for an endless input that the process consumes slowly. Only a long attack shows a slow leak. */
const endlessMs = { short: 100, long: 3000 }
/** The share of the random attacks that are long. */
const longShare = 0.01
const fleet = 300

/** A connection whose errors are expected. */
class Client {
  readonly socket: Socket
  readonly #tcp: Socket

  constructor(dial: Dial) {
    const { socket, tcp = socket } = dial()
    this.socket = socket.on('error', () => socket.destroy())
    this.#tcp = tcp.on('error', () => socket.destroy())
  }

  /** Resolves with false if the connection has ended, or if the process no longer reads. */
  async send(victim: Victim, bytes: Bytes): Promise<boolean> {
    let isSent = false
    const sent = new Promise((resolve) => this.socket.write(bytes, () => resolve((isSent = true))))
    await Promise.race([sent, new Promise(setImmediate)])
    return (await victim.settle(() => isSent || this.socket.destroyed)) && !this.socket.destroyed
  }

  /** Ends the input, and reads the response. */
  async finish(victim: Victim): Promise<void> {
    this.socket.resume().end()
    await victim.settle(() => this.socket.destroyed)
    this.reset()
  }

  reset(): void {
    const canReset = this.#tcp.remotePort !== undefined && !this.#tcp.destroyed && !this.socket.writableEnded
    if (canReset) this.#tcp.resetAndDestroy()
    this.socket.destroy()
  }
}

const manners: Readonly<
  Record<string, (client: Client, victim: Victim, input: Buffer, at: number) => Promise<void>>
> = {
  'sent whole': async (client, victim, input) => {
    await client.send(victim, input)
    await client.finish(victim)
  },
  'sent in two parts': async (client, victim, input, at) => {
    await client.send(victim, input.subarray(0, at))
    await victim.settle()
    await client.send(victim, input.subarray(at))
    await client.finish(victim)
  },
  'reset at once': async (client, victim, input) => void (await client.send(victim, input)),
  'reset unread': async (client, victim, input) => {
    await client.send(victim, input)
    await victim.settle()
  },
  'reset half sent': async (client, victim, input, at) => {
    await client.send(victim, input.subarray(0, at))
    await victim.settle()
  },
}

/**
 * Attacks on a TCP port or a Unix socket.
 * @param maxClients the connection limit, beyond which idle clients must be disconnected. Use `no flood` for a port
 * that other attacks already flood.
 */
export function streamAttacks(
  dial: Dial,
  protocol: StreamProtocol,
  maxClients: number | 'no flood' = Infinity,
): Attacks {
  const alone = (name: string, use: (client: Client, victim: Victim) => Promise<void>): Attack => ({
    name,
    run: async (victim) => {
      const client = new Client(dial)
      await use(client, victim).finally(() => client.reset())
    },
  })
  const endless = (limitMs: number) =>
    Object.entries(protocol.endless).map(([name, [start, unit]]) =>
      alone(`endless ${name} for ${limitMs} ms`, async (client, victim) => {
        const units = Buffer.alloc(block - (block % unit.length), unit)
        const deadlineMs = performance.now() + limitMs
        let isRead = await client.send(victim, start)
        for (let sent = 0; isRead && sent < endlessBytes && performance.now() < deadlineMs; sent += block)
          isRead = await client.send(victim, units)
        if (!client.socket.destroyed) await victim.assertBounded()
      }),
    )
  const costly = Object.entries(protocol.costly ?? {}).map(([name, input]) =>
    alone(name, ({ socket }) => closed(socket.resume().end(input))),
  )
  const long = endless(endlessMs.long)
  const random = (random: Random) => {
    if (long.length > 0 && random() < longShare) return pick(random, long)
    const nearlyValid = protocol.grammar(random)
    const input = random() < 0.3 ? mutateBytes(random, nearlyValid) : nearlyValid
    const [manner, use] = pick(random, Object.entries(manners))
    const at = below(random, input.length)
    const text = JSON.stringify(input.toString('latin1', 0, 600))
    return alone(`${manner}: ${text}`, (client, victim) => use(client, victim, input, at))
  }
  return {
    fixed: [
      ...endless(endlessMs.short),
      ...costly,
      ...(maxClients === 'no flood' ? [] : [flood(dial, maxClients)]),
    ],
    random,
  }
}

function flood(dial: Dial, maxClients: number): Attack {
  return {
    name: 'a flood of connections',
    run: async (victim) => {
      const clients: Client[] = []
      try {
        while (clients.length < fleet) {
          const client = new Client(dial)
          clients.push(client)
          client.socket.resume()
          if (clients.length % 20 === 0) await victim.settle(() => !client.socket.connecting)
        }
        const open = () => clients.filter(({ socket }) => !socket.destroyed).length
        for (let round = 0; round < 100 && open() > maxClients; round++) await victim.settle()
        assert.ok(open() <= maxClients, `${open()} connections stay open`)
        await victim.assertBounded()
      } finally {
        // Reset the clients in groups, because the process handles all closed connections in one turn.
        for (const [at, client] of clients.entries()) {
          client.reset()
          if (at % 100 === 99) await victim.settle()
        }
      }
    },
  }
}
