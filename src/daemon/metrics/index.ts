import { Registry } from 'prom-client'
import type { Env } from '../../env/env.js'
import type { Measure } from '../../env/measure.js'
import { SerialQueue } from '../../env/serial-queue.js'
import type { Backend } from '../../routes/backend.js'
import { countersOf, gaugesOf } from './collector.js'
import { cronMetrics } from './cron.js'
import { diskMetrics } from './disk.js'
import { durationHistograms } from './durations.js'
import { engineMetrics } from './engine.js'
import { mergePages } from './merge.js'
import { problemMetrics } from './problems.js'
import { serviceSeries } from './service-series.js'
import { nodeMetrics, skepMetrics, subnetMetrics } from './skep.js'
import { swarmMetrics } from './swarm.js'
import { usageMetrics } from './usage.js'

/** All Prometheus metrics of the daemon: those of dockerd in swarm mode, under the same names, and Skep's own. */
export class Metrics {
  readonly measure: Measure
  readonly contentType: string
  readonly #registry = new Registry()
  readonly #collects
  /** Scrapes run one at a time, because they share the gauges. */
  readonly #scrapes = new SerialQueue()

  constructor() {
    this.contentType = this.#registry.contentType
    this.measure = durationHistograms(this.#registry)
    const newGauge = gaugesOf(this.#registry)
    const collectors = [
      swarmMetrics,
      engineMetrics,
      skepMetrics,
      nodeMetrics,
      subnetMetrics,
      cronMetrics,
      problemMetrics,
      usageMetrics,
      diskMetrics,
    ]
    this.#collects = collectors.map((collector) => collector(newGauge, countersOf(this.#registry)))
  }

  /** Returns all metrics in the Prometheus text format, merged with the engine's own (`enginePage`). */
  text(env: Env, backend: Backend, enginePage?: () => Promise<string | undefined>): Promise<string> {
    return this.#scrapes.run(async () => {
      // This comes first, because it computes the services' states in slices. The problems then find them cached.
      const ofServices = await serviceSeries(env, backend.swarm.localManager())
      for (const collect of this.#collects) await collect(env, backend)
      const page = (await this.#registry.metrics()) + ofServices
      const ofEngine = await enginePage?.()
      return ofEngine === undefined ? page : mergePages(page, ofEngine)
    })
  }
}
