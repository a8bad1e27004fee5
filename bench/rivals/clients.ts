import { Agent, get } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { groupBy } from '../../src/env/group-by.js'
import { connectInside } from '../../src/worker/dataplane/ports/namespace-sockets.js'
import type { Host } from '../../test/lib/hosts/host.js'
import type { Machine } from '../../test/lib/hosts/machine.js'
import { siteName } from './orchestrator.js'

const requestsPerSecond = 50
const slowMs = 1000
const successesInARow = 30
/** Lets the clients and the proxies open their connections. */
const warmUpMs = 1000

/** Clients outside the cluster, which keep their connections and repeat no request. */
export class Clients {
  readonly #agents: readonly Agent[]
  readonly #request: RequestSettings

  /** @param entries the hosts that get the requests, in turns. */
  constructor(outside: Machine, entries: readonly Host[], { port = 80, path = '/', timeoutMs = 5000 } = {}) {
    this.#request = { path, timeoutMs }
    const namespace = `/proc/${outside.initPid}/ns/net`
    this.#agents = entries.map(({ address }) =>
      Object.assign(new Agent({ keepAlive: true }), {
        createConnection: () => connectInside(namespace, address, port),
      }),
    )
  }

  /**
   * Sends requests at a steady rate while `work` runs, whether or not the earlier ones were answered.
   * @returns how long the work took, how many requests failed, and how many others took more than a second. Also
   * the figures of `waitsOf`.
   */
  async during(work: () => Promise<unknown>) {
    const sent: Promise<Reply>[] = []
    const beginMs = performance.now()
    const timer = setInterval(() => {
      while (sent.length < ((performance.now() - beginMs) * requestsPerSecond) / 1000)
        sent.push(send(this.#agents[sent.length % this.#agents.length], this.#request))
    }, 10)
    await setTimeout(warmUpMs)
    const startMs = performance.now()
    await work().finally(() => clearInterval(timer))
    const seconds = (performance.now() - startMs) / 1000
    const replies = await Promise.all(sent)
    const outcomes = replies.map(({ outcome }) => outcome)
    for (const agent of this.#agents) agent.destroy()
    for (const [outcome, places] of groupBy(outcomes.keys(), (at) => outcomes[at])) {
      const [from, to] = [places[0], places.at(-1)].map((at = 0) => at / requestsPerSecond)
      if (outcome !== 'good' && seconds > 1)
        console.error(`  ${places.length} × ${outcome}, from second ${from} to ${to}`)
    }
    const count = (outcome: Outcome) => outcomes.filter((one) => one === outcome).length
    return {
      seconds,
      failed: sent.length - count('good') - count('slow'),
      slow: count('slow'),
      sent: sent.length,
      ...waitsOf(replies),
    }
  }

  /** Sends one request through each entry. */
  async areServed(): Promise<boolean> {
    const replies = await Promise.all(this.#agents.map((agent) => send(agent, this.#request)))
    for (const agent of this.#agents) agent.destroy()
    return replies.every(hasReply)
  }

  /**
   * Waits until enough requests in a row succeed to have met each replica and each connection of its pool.
   * @param sinceMs a time of `performance.now`.
   * @returns the seconds from then until the first of these was answered, but at most the limit.
   */
  async untilServed(sinceMs: number, limitMs: number): Promise<number> {
    let row: readonly Reply[] = []
    while (row.length < successesInARow && performance.now() < sinceMs + limitMs) {
      const replies = await Promise.all(
        this.#agents.map((agent) => send(agent, { ...this.#request, timeoutMs: slowMs })),
      )
      row = replies.every(hasReply) ? [...row, ...replies] : []
      if (row.length === 0) await setTimeout(100)
    }
    for (const agent of this.#agents) agent.destroy()
    const first = row.length < successesInARow ? undefined : row[0]
    return (first === undefined ? limitMs : first.endMs - sinceMs) / 1000
  }

  /** Sends requests for one second. @returns the share that failed, in percent. */
  async failedPercent(): Promise<number> {
    const { failed, sent } = await this.during(() => Promise.resolve())
    return (100 * failed) / sent
  }
}

type Outcome = 'good' | 'slow' | `failed: ${string}`

interface RequestSettings {
  readonly path: string
  readonly timeoutMs: number
}

interface Reply {
  readonly outcome: Outcome
  readonly startMs: number
  readonly endMs: number
}

const hasReply = ({ outcome }: Reply) => outcome === 'good' || outcome === 'slow'

/**
 * `downS` is the longest time from a request until it or a later one succeeded. `longestWaitS` also counts a slow
 * success that later ones have overtaken.
 */
function waitsOf(replies: readonly Reply[]) {
  let [downMs, slowestMs, nextSuccessMs] = [0, 0, performance.now()]
  for (const reply of replies.toReversed()) {
    if (hasReply(reply)) {
      nextSuccessMs = Math.min(nextSuccessMs, reply.endMs)
      slowestMs = Math.max(slowestMs, reply.endMs - reply.startMs)
    }
    downMs = Math.max(downMs, nextSuccessMs - reply.startMs)
  }
  return { downS: downMs / 1000, longestWaitS: Math.max(downMs, slowestMs) / 1000 }
}

async function send(agent: Agent | undefined, { path, timeoutMs }: RequestSettings): Promise<Reply> {
  const startMs = performance.now()
  const outcome = await new Promise<Outcome>((resolve) => {
    get({ agent, host: siteName, path, signal: AbortSignal.timeout(timeoutMs) }, (response) => {
      if (response.resume().statusCode === 200)
        resolve(performance.now() - startMs > slowMs ? 'slow' : 'good')
      else resolve(`failed: ${response.statusCode}`)
    }).on('error', ({ message }) => resolve(`failed: ${message}`))
  })
  return { outcome, startMs, endMs: performance.now() }
}
