import { inTime } from '../../env/deadline.js'
import type { Env } from '../../env/env.js'
import type { Measurements } from './checks/check.js'
import { checks } from './checks/index.js'
import type { Facts } from './facts.js'
import type { Finding } from './finding.js'

/** For each input of the `skep doctor` checks, the function that measures it. */
export type Gauges = { readonly [K in keyof Facts]: () => Promise<Facts[K]> }

/** Timeout for each measurement that the checks use. A timeout is itself reported as a problem. */
const measureMs = 12_000

/** Runs all health checks on this node, for `skep doctor`. */
export class Doctor {
  readonly #env: Env
  readonly #gauges: Gauges
  #running: Promise<readonly Finding[]> | undefined

  constructor(env: Env, gauges: Gauges) {
    this.#env = env
    this.#gauges = gauges
  }

  /** Runs all checks. Concurrent calls share one run, so that many requests cannot keep the disk busy. Never rejects. */
  examine(): Promise<readonly Finding[]> {
    this.#running ??= this.#examine().finally(() => (this.#running = undefined))
    return this.#running
  }

  async #examine(): Promise<readonly Finding[]> {
    const measurements = this.#measure()
    return (await Promise.all(checks.map(({ examine }) => examine(measurements)))).flat()
  }

  #measure(): Measurements {
    const gauges = this.#gauges
    return {
      engine: this.#inTime(gauges.engine),
      leftovers: this.#inTime(gauges.leftovers),
      network: this.#inTime(gauges.network),
      clusterPort: this.#inTime(gauges.clusterPort),
      dataPort: this.#inTime(gauges.dataPort),
      packets: this.#inTime(gauges.packets),
      swarmError: this.#inTime(gauges.swarmError),
      managers: this.#inTime(gauges.managers),
      certificate: this.#inTime(gauges.certificate),
      space: this.#inTime(gauges.space),
      isPaused: this.#inTime(gauges.isPaused),
      sync: this.#inTime(gauges.sync),
      quorum: this.#inTime(gauges.quorum),
      openListeners: this.#inTime(gauges.openListeners),
      clashes: this.#inTime(gauges.clashes),
      backup: this.#inTime(gauges.backup),
      versions: this.#inTime(gauges.versions),
    }
  }

  async #inTime<T>(measure: () => Promise<T>): Promise<T> {
    const measured = await inTime(
      this.#env,
      measureMs,
      measure().then((value) => ({ value })),
    )
    if (measured === undefined) throw new Error(`it took longer than ${measureMs} ms`)
    return measured.value
  }
}
