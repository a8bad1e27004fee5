import type { Env } from '../../env/env.js'
import { exchange, type NameServerAddress, type DnsTransport } from './exchange.js'
import { codeOf, rcode, withId } from './messages.js'

/** As many as libnetwork's resolver allows for a container. */
const maxPending = 1024
/** Then the next server is asked too. The first one may still answer. */
const nextServerAfterMs = 1000
/** Docker's resolver in the container, which may stand between, waits 4 s for us. */
const giveUpAfterMs = 3500
const warnEveryMs = 60_000

/**
 * Asks other servers. Equal queries that are under way at the same time are sent once. That also ends loops: if a server
 * sends a query back to us, it waits for itself and fails, instead of circling forever.
 */
export class DnsForwarder {
  readonly #env: Env
  readonly #pending = new Map<string, Pending>()
  #warnAtMs = 0

  constructor(env: Env) {
    this.#env = env
  }

  /** @returns the first useful reply, with the query's ID; undefined: no server has one. */
  async ask(
    transport: DnsTransport,
    servers: readonly NameServerAddress[],
    query: Buffer,
  ): Promise<Buffer | undefined> {
    const names = servers.map(({ address, port }) => `${address} ${port}`)
    const key = [transport, ...names, query.toString('latin1', 2)].join('\n')
    const reply = await (this.#pending.get(key) ?? this.#start(key, transport, servers, query))?.reply
    return reply && withId(reply, query.readUInt16BE(0))
  }

  /** Ends all queries without a reply. */
  close(): void {
    for (const { end } of this.#pending.values()) end()
  }

  #start(
    key: string,
    transport: DnsTransport,
    servers: readonly NameServerAddress[],
    query: Buffer,
  ): Pending | undefined {
    if (this.#pending.size >= maxPending) {
      this.#warnOfLoad()
      return undefined
    }
    const pending = askInTurn(this.#env, transport, servers, query, () => this.#pending.delete(key))
    this.#pending.set(key, pending)
    return pending
  }

  #warnOfLoad(): void {
    const nowMs = this.#env.monotonicMs()
    if (nowMs < this.#warnAtMs) return
    this.#warnAtMs = nowMs + warnEveryMs
    this.#env.log.warn(
      { pending: maxPending },
      'names: too many queries are waiting for other servers; refusing more',
    )
  }
}

interface Pending {
  readonly reply: Promise<Buffer | undefined>
  readonly end: () => void
}

/** Each server is asked once, in order. A failure leads to the next one at once, silence after a while. */
function askInTurn(
  env: Env,
  transport: DnsTransport,
  servers: readonly NameServerAddress[],
  query: Buffer,
  ended: () => void,
): Pending {
  const { promise, resolve } = withResolver<Buffer | undefined>()
  const waiting = [...servers]
  const stops = new Set<() => void>()
  let cancelNext = () => {}

  const end = (reply?: Buffer) => {
    cancelNext()
    cancelAll()
    for (const stop of stops) stop()
    ended()
    resolve(reply)
  }
  const askNext = () => {
    cancelNext()
    const server = waiting.shift()
    if (server === undefined) {
      if (stops.size === 0) end()
      return
    }
    const stop = exchange(env, transport, server, query, (result) => {
      stops.delete(stop)
      if (Buffer.isBuffer(result) && isUseful(result)) {
        end(result)
        return
      }
      const problem = Buffer.isBuffer(result) ? `answered with code ${codeOf(result)}` : result.message
      env.log.debug(
        { server: server.address, problem },
        'names: DNS server gave no usable answer; trying the next',
      )
      askNext()
    })
    stops.add(stop)
    cancelNext = env.after(nextServerAfterMs, askNext)
  }
  const cancelAll = env.after(giveUpAfterMs, end)
  // In a later turn, because `ended` needs to know of this query.
  cancelNext = env.after(0, askNext)
  return { reply: promise, end }
}

/** As in libnetwork's `forwardExtDNS`: another server may do better. NXDOMAIN is final. */
function isUseful(reply: Buffer): boolean {
  const code = codeOf(reply)
  return code !== rcode.serverFailure && code !== rcode.refused
}

function withResolver<T>() {
  let resolve: (value: T) => void = () => {}
  const promise = new Promise<T>((give) => {
    resolve = give
  })
  return { promise, resolve }
}
