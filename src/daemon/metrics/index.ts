import { Counter, Gauge, Registry } from 'prom-client'
import type { Env } from '../../env/env.js'
import type { Measure } from '../../env/measure.js'
import { SerialQueue } from '../../env/serial-queue.js'
import type { Backend } from '../../routes/backend.js'
import type { Collector } from './collector.js'
import { registerHistograms } from './durations.js'
import { engineMetrics } from './engine.js'
import { formatServiceSeries } from './service-series.js'
import { cronMetrics, diskMetrics, nodeMetrics, problemMetrics, skepMetrics, subnetMetrics } from './skep.js'
import { swarmMetrics } from './swarm.js'

/** All Prometheus metrics of the daemon: those of dockerd in swarm mode, under the same names, and Skep's own. */
export class Metrics {
  readonly measure: Measure
  readonly contentType: string
  readonly #histograms = new Registry()
  readonly #gauges = new Registry()
  readonly #collects
  /** Scrapes run one at a time, because they share the gauges. */
  readonly #scrapes = new SerialQueue()

  constructor(featureCollectors: readonly Collector[]) {
    this.contentType = this.#gauges.contentType
    this.measure = registerHistograms(this.#histograms)
    const registers = [this.#gauges]
    const collectors = [
      swarmMetrics,
      engineMetrics,
      skepMetrics,
      nodeMetrics,
      subnetMetrics,
      cronMetrics,
      problemMetrics,
      diskMetrics,
      ...featureCollectors,
    ]
    this.#collects = collectors.map((collector) =>
      collector(
        (name, help, labelNames = []) => new Gauge({ name, help, labelNames, registers }),
        (name, help, labelNames = []) => new Counter({ name, help, labelNames, registers }),
      ),
    )
  }

  /** Returns all metrics in the Prometheus text format, merged with the engine's own (`enginePage`). */
  text(env: Env, backend: Backend, enginePage?: () => Promise<string | undefined>): Promise<string> {
    return this.#scrapes.run(async () => {
      // Format the services' series first. That computes the services' states without blocking the event loop, and
      // caches them for `problemMetrics`, which would otherwise compute them all at once.
      const serviceText = await formatServiceSeries(env, backend.swarm.localManager())
      this.#gauges.resetMetrics()
      for (const collect of this.#collects) await collect(env, backend)
      const page = (await Registry.merge([this.#histograms, this.#gauges]).metrics()) + serviceText
      const engineText = await enginePage?.()
      return engineText === undefined ? page : mergePages(page, engineText)
    })
  }
}

/** Merges two pages in the Prometheus text format. If both contain the same metric, the first page wins. */
export function mergePages(first: string, second: string): string {
  const known = new Set(splitFamilies(first).map(getFamilyName))
  const more = splitFamilies(second).filter((family) => !known.has(getFamilyName(family)))
  return [first.trimEnd(), ...more].join('\n') + '\n'
}

/** Splits a page into metric families (help, type and samples). Each family starts with a `# HELP` line. */
function splitFamilies(page: string): readonly string[] {
  return page
    .split(/^(?=# HELP )/m)
    .map((family) => family.trimEnd())
    .filter((family) => family !== '')
}

function getFamilyName(family: string): string | undefined {
  return family.split(' ', 3)[2]
}
