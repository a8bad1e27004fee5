import { Agent, get } from 'node:http'
import { setTimeout } from 'node:timers/promises'
import { groupBy } from '../../src/env/group-by.js'
import { connectInside } from '../../src/features/https/worker/proxy-link.js'
import type { Host } from '../../test/lib/host.js'
import type { Machine } from '../../test/lib/machine.js'
import { siteName } from './orchestrator.js'

const requestsPerSecond = 50
const timeoutMs = 5000
const slowMs = 1000
/** Lets the clients and the proxies open their connections. */
const warmUpMs = 1000

/** Clients outside the cluster, which keep their connections and repeat no request. */
export class Clients {
  readonly #agents: readonly Agent[]

  /** @param entries the hosts that get the requests, in turns. */
  constructor(outside: Machine, entries: readonly Host[]) {
    const namespace = `/proc/${outside.initPid}/ns/net`
    this.#agents = entries.map(({ address }) =>
      Object.assign(new Agent({ keepAlive: true }), {
        createConnection: () => connectInside(namespace, address, 80),
      }),
    )
  }

  /**
   * Sends requests at a steady rate while `work` runs, whether or not the earlier ones were answered.
   * @returns how long the work took, how many requests failed, and how many others took more than a second.
   */
  async during(work: () => Promise<unknown>) {
    const sent: Promise<Outcome>[] = []
    const beginMs = performance.now()
    const timer = setInterval(() => {
      while (sent.length < ((performance.now() - beginMs) * requestsPerSecond) / 1000)
        sent.push(send(this.#agents[sent.length % this.#agents.length]))
    }, 10)
    await setTimeout(warmUpMs)
    const startMs = performance.now()
    await work().finally(() => clearInterval(timer))
    const seconds = (performance.now() - startMs) / 1000
    const outcomes = await Promise.all(sent)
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
    }
  }

  /** Sends requests for one second. @returns the share that failed, in percent. */
  async failedPercent(): Promise<number> {
    const { failed, sent } = await this.during(() => Promise.resolve())
    return (100 * failed) / sent
  }
}

type Outcome = 'good' | 'slow' | `failed: ${string}`

function send(agent: Agent | undefined): Promise<Outcome> {
  const startMs = performance.now()
  return new Promise((resolve) => {
    get({ agent, host: siteName, signal: AbortSignal.timeout(timeoutMs) }, (response) => {
      if (response.resume().statusCode === 200)
        resolve(performance.now() - startMs > slowMs ? 'slow' : 'good')
      else resolve(`failed: ${response.statusCode}`)
    }).on('error', ({ message }) => resolve(`failed: ${message}`))
  })
}
